package watch

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/observe"
)

const (
	// LongestWait is the longest time for which a node keeps a request.
	LongestWait = 45 * time.Second

	maxWaiters = 1 << 20 // of one type on one node
)

// Waiters has the requests that wait for a change of a type's entities. They outlive an entity's
// stay in memory, so a restart or a passivation causes no traffic.
type Waiters struct {
	wait    time.Duration  // until a request is answered without a change
	meter   *observe.Meter // its Watches is the number of requests in byID
	lastSeq atomic.Int64   // see RaiseSeq

	mu   sync.Mutex
	byID map[string]*waiting // no entry is empty
}

// waiting has the requests for one entity. They share the timer of the first.
type waiting struct {
	replies []actor.Reply[[]byte]
	timer   *time.Timer
}

// NewWaiters returns Waiters that keep each request for at most wait.
func NewWaiters(wait time.Duration, meter *observe.Meter) *Waiters {
	return &Waiters{wait: wait, meter: meter, byID: map[string]*waiting{}}
}

// Renewal returns how long a request should wait, if entities are passivated after idle. Its
// repetition keeps the entity from being passivated and loaded again. That is not worth the
// requests if idle is short, and a passivation is lossless.
func Renewal(idle time.Duration, lossless bool) time.Duration {
	if idle <= 0 || idle < 20*time.Second && lossless {
		return LongestWait
	}
	return min(max(idle/2, 10*time.Millisecond), LongestWait)
}

// Wait returns how long a request is kept.
func (w *Waiters) Wait() time.Duration { return w.wait }

// Has reports whether a request waits for an entity.
func (w *Waiters) Has(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.byID[id] != nil
}

// RaiseSeq records the last sequence number of an in-memory entity that stops. A later entity
// counts from above [Waiters.LastSeq], so that it does not match an old cursor by chance.
func (w *Waiters) RaiseSeq(seq int64) {
	for last := w.lastSeq.Load(); last < seq; last = w.lastSeq.Load() {
		w.lastSeq.CompareAndSwap(last, seq)
	}
}

// LastSeq returns the highest number that [Waiters.RaiseSeq] has had.
func (w *Waiters) LastSeq() int64 { return w.lastSeq.Load() }

// Add keeps a request until the entity changes. Call it on the entity's actor, so that no change
// comes between the comparison of the cursor and Add.
func (w *Waiters) Add(id string, reply actor.Reply[[]byte]) error {
	ask, open := actorhook.PromiseOf(reply)
	if !open {
		return nil
	}
	if w.meter.Watches.Load() >= maxWaiters {
		return fmt.Errorf("%w: the entity's node has %d watches of its type", actor.ErrFull, maxWaiters)
	}
	w.mu.Lock()
	e := w.byID[id]
	if e == nil {
		e = &waiting{timer: time.AfterFunc(w.wait, func() { w.Wake(id) })}
		w.byID[id] = e
	}
	e.replies = append(e.replies, reply)
	w.meter.Watches.Add(1)
	w.mu.Unlock()
	ask.OnEnd(func() { w.remove(id, reply) })
	return nil
}

// remove forgets a request whose reader has given up.
func (w *Waiters) remove(id string, reply actor.Reply[[]byte]) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.byID[id]
	if e == nil {
		return
	}
	if i := slices.Index(e.replies, reply); i >= 0 {
		e.replies = slices.Delete(e.replies, i, i+1)
		w.meter.Watches.Add(-1)
	}
	if len(e.replies) == 0 {
		e.timer.Stop()
		delete(w.byID, id)
	}
}

// Wake makes an entity's watchers ask again. It need not wait for the commit, because the answer to
// their next request does.
func (w *Waiters) Wake(id string) {
	if w.meter.Watches.Load() == 0 {
		return
	}
	w.mu.Lock()
	e := w.byID[id]
	delete(w.byID, id)
	w.mu.Unlock()
	if e == nil {
		return
	}
	e.timer.Stop()
	w.meter.Watches.Add(-int64(len(e.replies)))
	for _, reply := range e.replies {
		_ = reply.Send(context.Background(), nil) // an undeliverable reply is counted, and its reader asks again
	}
}
