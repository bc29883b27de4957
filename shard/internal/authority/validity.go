package authority

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
)

// A validity is the time until which this node's entities may run. Each check reads the clock, so a
// process that resumes from a pause does not act on shards that it may have lost.
type validity struct {
	until atomic.Pointer[time.Time] // nil while there is no place to act from

	mu      sync.Mutex
	changed chan struct{} // closed and replaced whenever until changes
	ended   bool
}

func newValidity() *validity { return &validity{changed: make(chan struct{})} }

// hold is what keeps the entities from acting while v says that they must not.
func (v *validity) hold() actor.Option { return actorhook.PauseGate(v.over, v.await) }

// over reports whether this node may not act now. It asks the monotonic clock, and
// the wall clock as well, because the former stands still while a machine is
// suspended. If the wall clock was merely set, the next renewal makes it valid again.
func (v *validity) over() bool {
	until := v.until.Load()
	if until == nil {
		return true
	}
	now := time.Now()
	return !now.Before(*until) || !now.Round(0).Before(until.Round(0))
}

// extend moves the end on; a zero time says that what was hosted is lost.
func (v *validity) extend(until time.Time) {
	old := v.until.Load()
	switch {
	case until.IsZero() && old == nil, old != nil && old.Equal(until):
		return
	case until.IsZero():
		v.until.Store(nil)
	default:
		v.until.Store(&until)
	}
	v.notify(false)
}

// end wakes all waiters.
func (v *validity) end() {
	v.until.Store(nil)
	v.notify(true)
}

func (v *validity) notify(ended bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ended = v.ended || ended
	close(v.changed)
	v.changed = make(chan struct{})
}

// await blocks until entities may run. It returns false if the lease is lost.
func (v *validity) await() bool {
	for {
		v.mu.Lock()
		changed, ended := v.changed, v.ended
		v.mu.Unlock()
		switch {
		case ended || v.until.Load() == nil:
			return false
		case !v.over():
			return true
		}
		<-changed
	}
}
