package client

import (
	"slices"
	"sync"
)

// A callQueue keeps a socket's calls in order through retries. A call that is sent while an earlier
// one is unanswered is chained: the gateway skips it if that one must be retried. A view leaves
// that order if it, or an earlier method, must be retried.
type callQueue struct {
	mu      sync.Mutex
	calls   []*queuedCall // without a final answer, oldest first
	bytes   int
	link    *link       // nil while offline
	views   []string    // the link names them with a temporary failure
	window  int         // how many calls may be unanswered; 1 after a failure, and 1 more with each success
	writing *queuedCall // has the turn, and has not yet passed its frame to the link
}

type queuedCall struct {
	name  string
	bytes int
	turn  chan turn // of capacity 1

	// The queue's lock guards these.
	ready     bool  // it waits for its turn
	sentOn    *link // that owes its answer
	retried   bool  // the gateway has answered it with a temporary failure
	unordered bool
}

// A turn permits one attempt of a call.
type turn struct {
	link               *link
	chained, unordered bool
}

// add returns nil if the queue is full.
func (q *callQueue) add(name string, bytes int) *queuedCall {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) >= maxSocketCalls || q.bytes+bytes > maxSocketBytes {
		return nil
	}
	c := &queuedCall{name: name, bytes: bytes, turn: make(chan turn, 1)}
	q.calls = append(q.calls, c)
	q.bytes += bytes
	return c
}

func (q *callQueue) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.calls) == 0
}

func (q *callQueue) setLink(l *link) {
	q.change(func() { q.link, q.views, q.window = l, nil, maxSocketCalls })
}

func (q *callQueue) setViews(names []string) {
	if names != nil {
		q.change(func() { q.views = names })
	}
}

// request asks for a turn. Follow the turn with written, or remove the call.
func (q *callQueue) request(c *queuedCall) { q.change(func() { c.ready = true }) }

// written ends the current turn.
func (q *callQueue) written() { q.change(func() { q.writing = nil }) }

// failed holds later methods back until this one has been sent again or removed.
func (q *callQueue) failed(c *queuedCall, answered bool) {
	q.change(func() { c.sentOn, c.retried, q.window = nil, c.retried || answered, 1 })
}

func (q *callQueue) remove(c *queuedCall) {
	q.change(func() {
		q.calls = slices.DeleteFunc(q.calls, func(other *queuedCall) bool { return other == c })
		q.bytes -= c.bytes
		q.window = min(q.window+1, maxSocketCalls)
		if q.writing == c {
			q.writing = nil
		}
	})
}

// change calls f under the lock, and then gives the next call its turn, if one may have it.
func (q *callQueue) change(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
	if q.link == nil || q.writing != nil {
		return
	}
	c, chained := q.next()
	if c != nil {
		q.writing, c.ready, c.sentOn = c, false, q.link
		c.turn <- turn{q.link, chained, c.unordered}
	}
}

// next returns a view that has left the order, or else the oldest unsent call. It returns nil if that must wait.
func (q *callQueue) next() (oldest *queuedCall, chained bool) {
	unanswered, retrying, awaitsSkips := 0, false, false
	for _, c := range q.calls {
		sent, isView := c.sentOn == q.link, slices.Contains(q.views, c.name)
		retrying = retrying || c.retried && !isView
		if !sent {
			c.unordered = isView && (retrying || c.retried)
		}
		switch {
		case c.unordered && c.ready:
			return c, false
		case c.unordered:
		case oldest != nil: // a retry ends the skipping, so it waits until the calls behind it have been skipped
			awaitsSkips = awaitsSkips || sent
		case sent:
			unanswered++
		default:
			oldest = c
		}
	}
	fits := unanswered == 0 || q.link.chains && unanswered < q.window
	if oldest == nil || !oldest.ready || !fits || awaitsSkips {
		return nil, false
	}
	return oldest, unanswered > 0
}
