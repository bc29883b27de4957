// Package ringcalls lets concurrent calls of driver.Locks on different rings share a request.
package ringcalls

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// gather is how long a call waits for those of other rings. A node's timers fire together, but
// their goroutines run one after another.
const gather = 5 * time.Millisecond

// A Queue runs one batch at a time. Callers wait for their calls, which bounds its length. It has a
// goroutine only while it has work.
//
// The newest calls go first. Under overload the oldest are about to time out, so serving those
// would complete none.
type Queue[T any] struct {
	// Run makes the request. Its context ends when all callers in the batch have stopped waiting.
	Run func(context.Context, []T)
	// Max bounds the work of a batch: the call whose weight reaches it is the last one included.
	Max int

	mu      sync.Mutex
	waiting []*call[T]
	running bool
	last    driver.TypeID // of the latest call
	delay   time.Duration // gather, once there have been calls on two rings
}

type call[T any] struct {
	ctx    context.Context
	item   T
	weight int
	done   chan struct{}
}

// Do adds a call and waits until Run has returned for it. After an error, which is that of ctx, Run
// may still be using the item.
func (q *Queue[T]) Do(ctx context.Context, r driver.TypeID, item T, weight int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := &call[T]{ctx, item, weight, make(chan struct{})}
	q.add(r, c)
	if woken := wake.Await(ctx, c.done); woken {
		return nil
	}
	q.remove(c)
	return ctx.Err()
}

func (q *Queue[T]) add(r driver.TypeID, c *call[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last != r && q.last != (driver.TypeID{}) {
		q.delay = gather
	}
	q.last, q.waiting = r, append(q.waiting, c)
	if !q.running {
		q.running = true
		time.AfterFunc(q.delay, q.work)
	}
}

func (q *Queue[T]) remove(c *call[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(other *call[T]) bool { return other == c })
}

func (q *Queue[T]) work() {
	for calls := q.next(); len(calls) > 0; calls = q.next() {
		q.run(calls)
	}
}

func (q *Queue[T]) next() []*call[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	first := len(q.waiting)
	for weight := 0; first > 0 && weight < q.Max; first-- {
		weight += q.waiting[first-1].weight
	}
	calls := slices.Clone(q.waiting[first:])
	q.waiting = slices.Delete(q.waiting, first, len(q.waiting))
	q.running = len(calls) > 0
	return calls
}

func (q *Queue[T]) run(calls []*call[T]) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var gone atomic.Int64
	items := make([]T, len(calls))
	for i, c := range calls {
		items[i] = c.item
		stop := context.AfterFunc(c.ctx, func() {
			if gone.Add(1) == int64(len(calls)) {
				cancel()
			}
		})
		defer stop()
	}
	q.Run(ctx, items)
	if ctx.Err() != nil { // each caller returns the error of its own context
		return
	}
	for _, c := range calls {
		close(c.done)
	}
}
