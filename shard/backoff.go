package shard

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// A Backoff is how long an entity that failed rests before it is started again, so
// that one which fails at once costs little. It begins where the supervision of
// [Type.Options] gives up; without [actor.Restart] there that is the first failure.
// Other entities, of the same shard too, go on meanwhile.
type Backoff struct {
	// Min is the rest after a failure. Each further one is twice as long, and up to a
	// fifth longer at random. Default 100 ms; negative for none.
	Min time.Duration
	// Max bounds the rest. An entity that has not failed for so long after its rest
	// begins with Min again. Default 30 s.
	Max time.Duration
	// Wakes has the next message end the rest. Default: messages wait for its end,
	// within [Type.Buffer]. Tells that wait for a failing Start are always retried after a delay.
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

// rests are those of the entities of a type on this node. Its lock is a leaf, like
// the limiter's.
type backoffs struct {
	some atomic.Bool // somebody has failed not long ago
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

// hold tells whether an entity rests.
func (r *backoffs) hold(id string) bool {
	if !r.some.Load() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, rests := r.of.Resting(id)
	return rests
}

// end ends an entity's rest before its time.
func (r *backoffs) end(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.of.End(id)
}

// wake is when somebody has rested enough; zero for never.
func (r *backoffs) wake() time.Time {
	if !r.some.Load() {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of.Wake()
}

// over gives those who have rested enough.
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
