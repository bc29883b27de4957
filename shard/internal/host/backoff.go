package host

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// Backoff is the delay before a failed entity restarts; see shard.Backoff.
type Backoff struct {
	Min, Max time.Duration
	Wakes    bool // a new message ends the delay

	// OnlyStarts limits the delay to failures of Start, which would otherwise repeat in a busy loop.
	OnlyStarts bool
}

// backoffs tracks the restart delays of a type's entities. Its lock is a leaf.
type backoffs struct {
	some atomic.Bool // an entity has failed recently
	mu   sync.Mutex
	of   *life.Rests[string]
}

func newBackoffs(b Backoff) *backoffs {
	return &backoffs{of: life.NewRests[string](b.Min, b.Max)}
}

// begin starts the delay of an entity that has failed.
func (r *backoffs) begin(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.some.Store(true)
	r.of.Failed(time.Now(), id, rand.Float64())
}

// hold reports whether an entity is backing off.
func (r *backoffs) hold(id string) bool {
	if !r.some.Load() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, rests := r.of.Resting(id)
	return rests
}

// end cuts an entity's delay short.
func (r *backoffs) end(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.of.End(id)
}

// wake returns when the next delay ends, or zero.
func (r *backoffs) wake() time.Time {
	if !r.some.Load() {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of.Wake()
}

// over returns the entities whose delay has ended.
func (r *backoffs) over(now time.Time) []string {
	if !r.some.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := r.of.Due(now)
	r.some.Store(!r.of.Wake().IsZero())
	return ids
}
