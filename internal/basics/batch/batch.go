// Package batch combines concurrent requests into one call.
package batch

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// Limits of one batch. The request that reaches MaxBytes is the last one included.
const (
	MaxItems = 1024
	MaxBytes = 4 << 20
)

// Slow is a value for [Queue.Overlap] that few requests to a nearby database reach.
const Slow = 20 * time.Millisecond

// IsolatedTimeout is the timeout of a write that is expected to be slow or to fail. A store combines it with no other.
const IsolatedTimeout = 10 * time.Second

// maxOverlapped is the number of requests in Run at which no further batch starts.
const maxOverlapped = 128

// A Queue passes to Run everything that was added during the previous call of Run. It has a
// goroutine only while it has work. Callers wait for their requests, which bounds its length.
type Queue[T any] struct {
	Run func([]T)
	// Gather delays the first batch after an idle time, for requests that are in no hurry.
	Gather time.Duration
	// Overlap, if set, is how long a batch delays the next one. Calls of Run are then concurrent.
	Overlap time.Duration
	// Ordered, if set, reports whether two requests must not be in overlapping batches.
	Ordered func(a, b T) bool

	core core
}

// Add queues a request of the given size.
func (q *Queue[T]) Add(item T, bytes int) Ticket { return q.core.add(q, item, bytes) }

// Cancel removes a request, at most once. It reports false if Run has already received it.
func (q *Queue[T]) Cancel(t Ticket) bool { return q.core.cancel(t) }

// Do adds a request and waits for it. After an error, Run may still be using the item.
func (q *Queue[T]) Do(ctx context.Context, item T, bytes int) error {
	return q.core.do(ctx, q, item, bytes)
}

//go:noinline
func (q *Queue[T]) policy() policy {
	p := policy{gather: q.Gather, overlap: q.Overlap}
	p.run = func(items []any) {
		typed := make([]T, len(items))
		for i, item := range items {
			typed[i] = item.(T)
		}
		q.Run(typed)
	}
	if q.Ordered != nil {
		p.ordered = func(a, b any) bool { return q.Ordered(a.(T), b.(T)) }
	}
	return p
}

// A policy has the exported fields of a Queue, with the type of its items hidden.
type policy struct {
	run             func([]any)
	ordered         func(a, b any) bool
	gather, overlap time.Duration
}

type anyQueue interface{ policy() policy }

// A core implements a Queue of any type, so that it is compiled only once; see "Generic code is a
// thin shell" in docs/design/foundations.md.
type core struct {
	mu      sync.Mutex
	waiting []*group
	flying  []*group // in Run; only with Overlap
	running bool
	// deserted ends the delay of Gather once all requests are cancelled, so that the goroutine does not outlive its
	// callers. It is nil until a queue with Gather has started one.
	deserted chan struct{}
}

type group struct {
	items []any
	ids   []int
	added int
	bytes int
	done  chan struct{}
}

// A Ticket identifies a request in a Queue.
type Ticket struct {
	group *group
	id    int
}

// Done is closed when Run has returned for the request's batch.
func (t Ticket) Done() <-chan struct{} { return t.group.done }

func (q *core) add(of anyQueue, item any, bytes int) Ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := len(q.waiting); n == 0 || len(q.waiting[n-1].items) >= MaxItems || q.waiting[n-1].bytes >= MaxBytes {
		q.waiting = append(q.waiting, &group{done: make(chan struct{})})
	}
	g := q.waiting[len(q.waiting)-1]
	g.added++
	g.items, g.ids, g.bytes = append(g.items, item), append(g.ids, g.added), g.bytes+bytes
	if !q.running {
		p := of.policy()
		if p.gather > 0 {
			q.deserted = make(chan struct{}, 1)
		}
		q.running = true
		go q.work(p, q.deserted)
	}
	return Ticket{g, g.added}
}

func (q *core) cancel(t Ticket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := t.group
	at := slices.Index(q.waiting, g)
	if at < 0 {
		return false
	}
	i := slices.Index(g.ids, t.id)
	g.items, g.ids = slices.Delete(g.items, i, i+1), slices.Delete(g.ids, i, i+1)
	if len(g.items) == 0 {
		q.waiting = slices.Delete(q.waiting, at, at+1)
	}
	if len(q.waiting) == 0 {
		wake.Signal(q.deserted)
	}
	return true
}

func (q *core) do(ctx context.Context, of anyQueue, item any, bytes int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t := q.add(of, item, bytes)
	if woken := wake.Await(ctx, t.Done()); woken {
		return nil
	}
	q.cancel(t)
	return ctx.Err()
}

func (q *core) work(p policy, deserted <-chan struct{}) {
	if p.gather > 0 {
		wake.Pause(deserted, p.gather)
	}
	for {
		g, blocker := q.next(p)
		switch {
		case blocker != nil:
			p.await(blocker)
		case g == nil:
			return
		case p.overlap > 0:
			go q.runOverlapping(p, g)
			p.await(g)
		default:
			p.run(g.items)
			close(g.done)
		}
		runtime.Gosched() // lets the callers just woken join the next batch
	}
}

func (q *core) runOverlapping(p policy, g *group) {
	stack.Grow()
	p.run(g.items)
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.flying, g)
	q.flying = slices.Delete(q.flying, i, i+1)
	close(g.done)
}

func (p policy) await(g *group) {
	wake.Pause(g.done, p.overlap)
}

// next takes the next batch, or returns a running one that it must wait for. Both are nil if there is no work.
func (q *core) next(p policy) (g, blocker *group) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running = len(q.waiting) > 0
	if !q.running {
		return nil, nil
	}
	g = q.waiting[0]
	requests := 0
	for _, earlier := range q.flying {
		requests += len(earlier.items)
		if requests >= maxOverlapped || p.separates(earlier, g) {
			return nil, earlier
		}
	}
	q.waiting = slices.Delete(q.waiting, 0, 1)
	if p.overlap > 0 {
		q.flying = append(q.flying, g)
	}
	return g, nil
}

func (p policy) separates(earlier, later *group) bool {
	return p.ordered != nil && slices.ContainsFunc(earlier.items, func(a any) bool {
		return slices.ContainsFunc(later.items, func(b any) bool { return p.ordered(a, b) })
	})
}
