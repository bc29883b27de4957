package entity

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
	longestWait = 45 * time.Second
	maxWaiters  = 1 << 20 // of one type on one node
)

// waiters is the host's side of one type's watches: the requests that wait for a change. They
// outlive their entity's incarnation, so a restart or a passivation causes no traffic.
type waiters struct {
	wait    time.Duration // until a request is answered without a change
	meter   *observe.Meter
	lastSeq atomic.Int64 // the highest of the in-memory incarnations that have ended here

	mu   sync.Mutex
	byID map[string]*waiting
}

type waiting struct {
	replies []actor.Reply[[]byte]
	timer   *time.Timer
}

type waitersKey string

// renewal returns how long a request waits. Its repetition keeps the entity from being passivated
// and loaded again, unless idle is so short that the requests would cost more, and a passivation loses nothing.
func renewal(idle time.Duration, lossless bool) time.Duration {
	if idle <= 0 || idle < 20*time.Second && lossless {
		return longestWait
	}
	return min(max(idle/2, 10*time.Millisecond), longestWait)
}

func (w *waiters) has(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.byID[id] != nil
}

func (w *waiters) raiseSeq(seq int64) {
	for last := w.lastSeq.Load(); last < seq; last = w.lastSeq.Load() {
		w.lastSeq.CompareAndSwap(last, seq)
	}
}

// add keeps a request until the entity changes. Call it on the entity.
func (w *waiters) add(id string, reply actor.Reply[[]byte]) error {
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
		e = &waiting{timer: time.AfterFunc(w.wait, func() { w.wake(id) })}
		w.byID[id] = e
	}
	e.replies = append(e.replies, reply)
	w.meter.Watches.Add(1)
	w.mu.Unlock()
	ask.OnEnd(func() { w.remove(id, reply) })
	return nil
}

func (w *waiters) remove(id string, reply actor.Reply[[]byte]) {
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

// wake makes an entity's watchers ask again. It need not wait for the commit, because the answer to
// their next request does.
func (w *waiters) wake(id string) {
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
