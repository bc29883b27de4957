package limit

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/minheap"
)

// keySettings are what applies to one key. Zero means no limit.
type keySettings struct {
	permits  int
	interval time.Duration
	paused   bool
}

func (s *Settings) of(hash uint64) keySettings {
	if own, ok := s.keys[hash]; ok {
		return own
	}
	return keySettings{permits: s.PerKey, interval: s.keyInterval}
}

// tolerance is how early a grant may be: the whole intervals of the default burst.
func (s keySettings) tolerance() int64 { return int64(defaultBurst.Truncate(s.interval)) }

type key struct {
	hash          uint64
	held          int
	turn, arrival uint64
	lines         []*line

	rested    int64 // see keyRank
	ready     bool  // it could take a permit
	competes  bool  // it holds a permit, or is ready
	paced     int64 // when its last grant would have been without a burst, or 0
	keepUntil int64 // without tickets, so that it cannot shed the time that it has used

	minheap.Position                     // in timers
	timers           *minheap.Heap[*key] // nil unless it waits for wakeAt
	wakeAt           int64
}

func (k *key) Before(o *key) bool { return k.wakeAt < o.wakeAt }

// nextGrant returns when the key's rate allows a grant without a burst, or 0 for any time. An earlier arbiter
// may have used up the burst at takeover, which is 0 if there was none.
func (k *key) nextGrant(s keySettings, takeover int64) int64 {
	last := k.paced
	if takeover != 0 {
		last = max(last, takeover+s.tolerance())
	}
	if last == 0 || s.interval == 0 {
		return 0
	}
	return last + int64(s.interval)
}

func (k *key) setTimer(in *minheap.Heap[*key], at int64) {
	k.timers, k.wakeAt = in, at
	in.Put(k)
}

func (k *key) stopTimer() {
	if k.timers != nil {
		k.timers.Remove(k)
		k.timers = nil
	}
}
