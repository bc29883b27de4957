package batch

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A Combiner lets concurrent calls share one request to a database. A request takes the calls that have arrived while the
// previous one was under way; [traffic] has the exceptions. A call that a shared request leaves unanswered makes its
// own request, so the failure of one call fails no other.
//
// Callers wait for their calls, so their number and their deadlines bound the queue.
type Combiner struct {
	// Prepare builds the request for two or more calls. It must copy what it needs of their items, because their callers may
	// give up as soon as it returns. The context of send ends when all of them have.
	Prepare func([]*Call) (send func(context.Context))
	// MaxSlow, if positive, bounds the concurrent calls of a kind that has proved slow, so that it leaves connections for others.
	MaxSlow int

	slowSlots syncmap.Map // a semaphore for each Kind

	mu       sync.Mutex
	traffic  traffic
	timer    *time.Timer // calls dispatch
	yielding bool        // see beginAfterYield
}

// A Call is one caller's part of a request.
type Call struct {
	Item        any
	Rows, Bytes int
	// Stream, if set, names a source that batches its own calls. While it is the only source, they wait for nothing.
	Stream string
	Kind   Kind

	request  *request      // nil while it waits; the mutex guards it
	ready    chan struct{} // closed when its shared request has ended, or its own may begin
	answered bool
	err      error
}

// A Kind names calls that tend to take equally long, such as the reads of one index. Its fields must have few values.
// Calls of the zero Kind always share.
type Kind struct{ Work, Type, Name string }

// Answer gives a call its outcome. Only the send function of its request may call it.
func (c *Call) Answer(err error) { c.answered, c.err = true, err }

// A request is on its way to the database and back.
type request struct {
	calls    []*Call
	rows     int
	began    time.Time
	prepared sync.WaitGroup
	left     int // callers that have given up
	cancel   context.CancelFunc
}

// Do returns the answer that a shared request has given to the call, or else the result of alone.
func (c *Combiner) Do(ctx context.Context, call *Call, alone func() error) error {
	if call.Rows > maxSharedRows || call.Bytes > maxSharedBytes || ctx.Err() != nil {
		return alone()
	}
	shares := c.add(call)
	if !shares {
		return c.doSlow(ctx, call, alone)
	}
	if woken := wake.Await(ctx, call.ready); !woken {
		c.leave(call)
		return ctx.Err()
	}
	if call.answered {
		return call.err
	}
	if len(call.request.calls) == 1 {
		defer c.end(call.request)
	}
	return alone()
}

// add queues a call, unless its kind has proved slow. No other kind waits for such a call.
func (c *Combiner) add(call *Call) (shares bool) {
	call.ready = make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.traffic.costs.isSlow(call) {
		return false
	}
	c.traffic.add(call, time.Now())
	c.dispatchLocked()
	return true
}

func (c *Combiner) doSlow(ctx context.Context, call *Call, alone func() error) error {
	if c.MaxSlow > 0 {
		stored, _ := c.slowSlots.LoadOrStore(call.Kind, make(chan struct{}, c.MaxSlow))
		slots := stored.(chan struct{})
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r := &request{calls: []*Call{call}, rows: call.Rows, began: time.Now()}
	err := alone()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.costs.observe(r, time.Now())
	return err
}

// leave withdraws a call whose caller has given up.
func (c *Combiner) leave(call *Call) {
	c.mu.Lock()
	r, last := call.request, false
	if r == nil {
		c.traffic.withdraw(call)
	} else {
		r.left++
		last = r.left == len(r.calls)
	}
	c.mu.Unlock()
	switch {
	case r == nil:
		return
	case len(r.calls) == 1:
		c.end(r)
	case last:
		r.cancel()
	}
	r.prepared.Wait()
}

func (c *Combiner) end(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.end(r, time.Now())
	c.dispatchLocked()
}

func (c *Combiner) dispatch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatchLocked()
}

// dispatchLocked begins the requests that are due, and sets the timer for the next.
func (c *Combiner) dispatchLocked() {
	now := time.Now()
	for len(c.traffic.waiting) > 0 && c.traffic.isUrgent(now) {
		c.begin(c.traffic.take(now))
	}
	switch wait := c.traffic.departure().Sub(now); {
	case len(c.traffic.waiting) == 0 || c.yielding:
	case wait <= 0:
		c.yielding = true
		go c.beginAfterYield()
	case c.timer == nil:
		c.timer = time.AfterFunc(wait, c.dispatch)
	default:
		c.timer.Reset(wait)
	}
}

// YieldWhileBusy lets the goroutines run that are ready, since they may add work to a batch. It returns once it has
// found none idleTurns times in a row, or after 5 ms. So a node with an idle processor does not wait.
func YieldWhileBusy(idleTurns int) {
	const idleTurn, atMost = 20 * time.Microsecond, 5 * time.Millisecond
	for began, idle := time.Now(), 0; idle < idleTurns && time.Since(began) < atMost; {
		before := time.Now()
		runtime.Gosched()
		idle++
		if time.Since(before) >= idleTurn {
			idle = 0
		}
	}
}

func (c *Combiner) beginAfterYield() {
	YieldWhileBusy(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.yielding = false
	if now := time.Now(); len(c.traffic.waiting) > 0 && !c.traffic.departure().After(now) {
		c.begin(c.traffic.take(now))
	}
	c.dispatchLocked()
}

func (c *Combiner) begin(r *request) {
	if len(r.calls) == 1 {
		close(r.calls[0].ready)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.prepared.Add(1)
	go func() {
		stack.Grow()
		defer cancel()
		send := c.Prepare(r.calls)
		r.prepared.Done()
		send(ctx)
		c.end(r)
		for _, call := range r.calls {
			close(call.ready)
		}
	}()
}
