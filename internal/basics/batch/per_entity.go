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
