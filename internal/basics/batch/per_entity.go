package batch

import "time"

// PerEntity is embedded by a store that serves each entity of a batch with requests of its own.
type PerEntity struct{}

func (PerEntity) servesEachEntity() {}

// IsPerEntity reports whether a store embeds [PerEntity].
func IsPerEntity(db any) bool {
	_, ok := db.(interface{ servesEachEntity() })
	return ok
}

// OverlapFor returns [Queue.Overlap] for the requests to a store.
func OverlapFor(db any) time.Duration {
	if IsPerEntity(db) {
		return Slow
	}
	return 0
}

// Combining is embedded by a store that has a [Combiner] for its reads, and that honors [IsMixed].
type Combining struct{}

func (Combining) combinesReads() {}

// IsCombining reports whether a store embeds [Combining].
func IsCombining(db any) bool {
	_, ok := db.(interface{ combinesReads() })
	return ok
}

// ReadOverlapFor is OverlapFor for loads. A store that embeds [Combining] decides itself how many requests they need, so a
// queue before it must not keep them waiting behind a cold read.
func ReadOverlapFor(db any) time.Duration {
	if IsCombining(db) {
		return 2 * maxGather
	}
	return OverlapFor(db)
}
