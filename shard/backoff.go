package shard

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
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

// succeed starts the next incarnation of e with what waits for it.
func (h *host) succeed(e *entity, q queue) {
	if err := e.incarnate(); err != nil {
		h.remove(e)
		h.s.r.dropCharged(DropStart, err, q.take()...)
		return
	}
	e.become(life.Active)
	e.pending.Store(new(pending))
	h.catchUp(e, q)
}

// catchUp delivers what waited for e, in order, and opens the direct route behind
// it. What the cell does not take goes on waiting.
func (h *host) catchUp(e *entity, q queue) {
	for i, p := range q.all() {
		if err := e.put(&p); err != nil {
			clear(q.items[:i])
			h.delay(e, err).wait = queue{q.items[i:]}
			return
		}
		h.s.r.refund(&p)
	}
	e.pending.Store(nil)
}

// delay has e's messages wait, because its cell refused one with err.
func (h *host) delay(e *entity, err error) *pending {
	l := e.shut(errors.Is(err, actor.ErrStopped))
	if !l.ending {
		h.full = append(h.full, e)
		h.s.r.control.Retry()
	}
	return l
}

// startFailed removes from q what does not wait for the next attempt to start e: asks, whose
// callers learn the cause at once, and tells that have waited for Type.DeliverWithin.
func (h *host) startFailed(e *entity, q *queue, cause error) {
	r, now := h.s.r, time.Now()
	asks := q.takeOut(func(p *message) bool { return p.isAsk() && !p.body.tracker().Started() })
	h.failures.record(e.id, cause)
	r.dropCharged(DropStart, cause, asks...)
	since := h.unstarted[e.id] // no message was consumed since the last attempt
	for len(since) < q.len() {
		since = append(since, now)
	}
	for ; q.len() > 0 && now.Sub(since[0]) >= r.typ.DeliverWithin; since = since[1:] {
		r.dropCharged(DropStart, cause, q.items[0])
		q.items = q.items[1:]
	}
	setIn(&h.unstarted, e.id, since)
}

// backOff schedules the restart of a failed entity, or removes it if nothing needs it.
func (h *host) backOff(e *entity, q queue) {
	r := h.s.r
	spins := !e.started && q.len() > 0 // a failed Start consumes no message
	resting := r.typ.Backoff.Min >= 0 || spins
	if resting {
		r.backoffs.begin(e.id)
	}
	r.control.Wake() // its end is to be waited for
	if resting && r.typ.Backoff.Wakes && q.len() > 0 && !spins {
		r.backoffs.end(e.id)
		resting = false
	}
	switch {
	case !e.returns() && q.len() == 0:
		e.become(life.None)
		h.remove(e)
	case resting:
		e.become(life.WaitingForRestart)
		e.pending.Load().wait = q
	default:
		e.become(life.WaitingForRestart)
		h.succeed(e, q)
	}
}
