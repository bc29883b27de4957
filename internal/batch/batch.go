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

// A Queue passes to Run everything that was added during the previous call of Run. It has a
// goroutine only while it has work. Callers wait for their requests, which bounds its length.
type Queue[T any] struct {
	Run func([]T)
	// Gather delays the first batch after an idle time, for requests that are in no hurry.
	Gather time.Duration

	mu      sync.Mutex
	waiting []*group[T]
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
	for g := q.next(); g != nil; g = q.next() {
		q.Run(g.items)
		close(g.done)
		runtime.Gosched() // lets the callers just woken join the next batch
	}
}

func (q *Queue[T]) next() *group[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running = len(q.waiting) > 0; !q.running {
		return nil
	}
	g := q.waiting[0]
	q.waiting = slices.Delete(q.waiting, 0, 1)
	return g
}
