package shard

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// Backoff is the delay before a failed entity restarts. It applies once the supervision in
// [Type.Options] gives up, which without [actor.Restart] is at the first failure. Other entities
// keep running.
type Backoff struct {
	// Min is the first delay. It doubles with each failure, plus up to 20% jitter. Default 100 ms;
	// negative for none.
	Min time.Duration
	// Max is the longest delay. After that long without a failure the delay resets to Min. Default
	// 30 s.
	Max time.Duration
	// Wakes makes a new message end the delay. By default messages wait, within [Type.Buffer].
	Wakes bool
}

const (
	defaultMinRest = 100 * time.Millisecond
	defaultMaxRest = 30 * time.Second
)

func (b Backoff) withDefaults() Backoff {
	b.Min = cmp.Or(b.Min, defaultMinRest)
	b.Max = cmp.Or(b.Max, max(defaultMaxRest, b.Min))
	return b
}

// backoffs tracks the restart delays of a type's entities. Its lock is a leaf.
type backoffs struct {
	some atomic.Bool // an entity has failed recently
	mu   sync.Mutex
	of   *life.Rests[string]
}

func newBackoffs(b Backoff) *backoffs {
	if b.Min < 0 {
		b = Backoff{}.withDefaults() // for failing starts only
	}
	return &backoffs{of: life.NewRests[string](b.Min, b.Max)}
}

// begin has an entity rest that failed.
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
