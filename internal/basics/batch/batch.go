// Package batch combines concurrent requests into one call.
package batch

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Limits of one batch. The request that reaches MaxBytes is the last one included.
const (
	MaxItems = 1024
	MaxBytes = 4 << 20
)

// Slow is a value for [Queue.Overlap] that few requests to a nearby database reach.
const Slow = 20 * time.Millisecond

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

	mu      sync.Mutex
	waiting []*group[T]
	flying  []*group[T] // in Run; only with Overlap
	running bool
}

type group[T any] struct {
	items []T
	ids   []int
	added int
	bytes int
	done  chan struct{}
}

// A Ticket identifies a request in a Queue.
type Ticket[T any] struct {
	group *group[T]
	id    int
}

// Done is closed when Run has returned for the request's batch.
func (t Ticket[T]) Done() <-chan struct{} { return t.group.done }

// Add queues a request of the given size.
func (q *Queue[T]) Add(item T, bytes int) Ticket[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := len(q.waiting); n == 0 || len(q.waiting[n-1].items) >= MaxItems || q.waiting[n-1].bytes >= MaxBytes {
		q.waiting = append(q.waiting, &group[T]{done: make(chan struct{})})
	}
	g := q.waiting[len(q.waiting)-1]
	g.added++
	g.items, g.ids, g.bytes = append(g.items, item), append(g.ids, g.added), g.bytes+bytes
	if !q.running {
		q.running = true
		go q.work()
	}
	return Ticket[T]{g, g.added}
}

// Cancel removes a request, at most once. It reports false if Run has already received it.
func (q *Queue[T]) Cancel(t Ticket[T]) bool {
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
	return true
}

// Do adds a request and waits for it. After an error, Run may still be using the item.
func (q *Queue[T]) Do(ctx context.Context, item T, bytes int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t := q.Add(item, bytes)
	select {
	case <-t.Done():
		return nil
	case <-ctx.Done():
		q.Cancel(t)
		return ctx.Err()
	}
}

func (q *Queue[T]) work() {
	time.Sleep(q.Gather)
	for {
		g, blocker := q.next()
		switch {
		case blocker != nil:
			q.await(blocker)
		case g == nil:
			return
		case q.Overlap > 0:
			go q.runOverlapping(g)
			q.await(g)
		default:
			q.Run(g.items)
			close(g.done)
		}
		runtime.Gosched() // lets the callers just woken join the next batch
	}
}

func (q *Queue[T]) runOverlapping(g *group[T]) {
	q.Run(g.items)
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.flying, g)
	q.flying = slices.Delete(q.flying, i, i+1)
	close(g.done)
}

func (q *Queue[T]) await(g *group[T]) {
	select {
	case <-g.done:
	case <-time.After(q.Overlap):
	}
}

// next takes the next batch, or returns a running one that it must wait for. Both are nil if there is no work.
func (q *Queue[T]) next() (g, blocker *group[T]) {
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
		if requests >= maxOverlapped || q.ordered(earlier, g) {
			return nil, earlier
		}
	}
	q.waiting = slices.Delete(q.waiting, 0, 1)
	if q.Overlap > 0 {
		q.flying = append(q.flying, g)
	}
	return g, nil
}

func (q *Queue[T]) ordered(earlier, later *group[T]) bool {
	return q.Ordered != nil && slices.ContainsFunc(earlier.items, func(a T) bool {
		return slices.ContainsFunc(later.items, func(b T) bool { return q.Ordered(a, b) })
	})
}
