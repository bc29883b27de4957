package viewcache

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// firstPatience bounds the delay that a lost reply causes to later readers. It doubles each time, so
// that a slow owner still gets to answer.
const firstPatience = 5 * time.Second

// A Query says how to ask the owner.
type Query struct {
	Key     Key
	MaxAge  time.Duration
	Values  context.Context // for the request, which does not end with it
	Timeout time.Duration   // of the request
	Ask     func(context.Context) Result
}

// run returns a panic, such as an interceptor's, as an error. On the request's goroutine it would end the process.
func (q Query) run(ctx context.Context) (r Result) {
	defer func() {
		if p := recover(); p != nil {
			r = Result{Err: fmt.Errorf("the request for the cached view %q panicked: %v", q.Key.View, p)}
		}
	}()
	return q.Ask(ctx)
}

type request struct {
	entry  *entry
	cancel context.CancelFunc
	done   chan struct{}
	result *Result // nil if it was replaced or has timed out

	// The cache's lock guards the rest.
	readers int  // that wait for its result
	invalid bool // a call to its entity has returned since it was sent
}

func (r *request) end() {
	r.cancel()
	close(r.done)
}

// Refresh asks in the background, unless another reader just has.
func (c *Cache) Refresh(q Query) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[q.Key.ID][q.Key]; e.needsRefresh(time.Now(), q.MaxAge) {
		c.send(e, q)
	}
}

// Load waits for a result that is recent enough for a read that begins now. Its only error is that of ctx.
func (c *Cache) Load(ctx context.Context, q Query) (Result, error) {
	rd := reader{oldest: time.Now().Add(-q.MaxAge)}
	for ctx.Err() == nil {
		result := c.await(ctx, c.enter(&rd, q))
		if result != nil {
			return *result, nil
		}
	}
	return Result{}, ctx.Err()
}

type reader struct {
	oldest time.Time // for the request of its result
	first  *request  // that it has met; any other was sent after it began
}

func (rd *reader) accepts(r *request) bool {
	sentLater := rd.first != nil && rd.first != r
	return sentLater || !r.invalid && !r.entry.asked.Before(rd.oldest)
}

// A turn is a cached result, a request to share, or one to wait out until a time.
type turn struct {
	cached  *Result
	request *request
	until   time.Time
}

func (c *Cache) enter(rd *reader, q Query) turn {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[q.Key.ID][q.Key]
	if e == nil {
		e = c.add(q.Key)
	}
	until := e.asked.Add(e.patience)
	switch {
	case e.hasResultSince(rd.oldest):
		return turn{cached: new(e.result)}
	case e.request != nil && rd.accepts(e.request):
	case e.request == nil || e.request.readers == 0:
		c.send(e, q)
	case time.Now().Before(until):
		rd.first = e.request
		return turn{request: e.request, until: until}
	default:
		e.patience *= 2
		c.send(e, q)
	}
	rd.first = e.request
	e.request.readers++
	return turn{request: e.request}
}

// await returns nil if the reader needs another turn.
func (c *Cache) await(ctx context.Context, t turn) *Result {
	if t.cached != nil {
		return t.cached
	}
	if !t.until.IsZero() {
		wake.SleepUnless(ctx, t.request.done, time.Until(t.until))
		return nil
	}
	if woken := wake.Await(ctx, t.request.done); woken {
		return t.request.result
	}
	c.leave(t.request)
	return nil
}

// leave keeps a request without readers for later ones, if there is room.
func (c *Cache) leave(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.readers--
	if r.readers == 0 && r.entry.request == r && c.full() {
		c.setRequest(r.entry, nil)
	}
}

// send needs the lock.
func (c *Cache) send(e *entry, q Query) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.Values), q.Timeout)
	r := &request{entry: e, cancel: cancel, done: make(chan struct{})}
	e.asked = time.Now()
	c.setRequest(e, r)
	go func() {
		result := q.run(ctx)
		deadline, _ := ctx.Deadline()
		c.complete(r, result, !time.Now().Before(deadline))
	}()
}

func (c *Cache) complete(r *request, result Result, timedOut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := r.entry
	if e.request != r {
		return
	}
	if result.Cacheable || !timedOut { // otherwise the readers with time left ask again
		r.result = &result
	}
	switch {
	case !result.Cacheable:
	case r.invalid || result.size() > maxResult:
		e.result, e.sent = Result{}, time.Time{}
	default:
		e.result, e.sent, e.patience = result, e.asked, firstPatience
	}
	c.setRequest(e, nil)
}
