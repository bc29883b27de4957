package client

import (
	"slices"
	"sync"
)

// A callQueue keeps a socket's calls in order through retries. A call that is sent while an earlier
// one is unanswered is chained: the gateway skips it if that one must be retried.
type callQueue struct {
	mu      sync.Mutex
	calls   []*queuedCall // without a final answer, oldest first
	bytes   int
	link    *link       // nil while offline
	window  int         // how many calls may be unanswered; 1 after a failure, and 1 more with each success
	writing *queuedCall // has the turn, and has not yet passed its frame to the link
}

type queuedCall struct {
	bytes int
	turn  chan turn // of capacity 1

	// The queue's lock guards these.
	ready  bool  // it waits for its turn
	sentOn *link // that owes its answer
}

// A turn permits one attempt of a call.
type turn struct {
	link    *link
	chained bool
}

// add returns nil if the queue is full.
func (q *callQueue) add(bytes int) *queuedCall {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) >= maxSocketCalls || q.bytes+bytes > maxSocketBytes {
		return nil
	}
	c := &queuedCall{bytes: bytes, turn: make(chan turn, 1)}
	q.calls = append(q.calls, c)
	q.bytes += bytes
	return c
}

func (q *callQueue) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.calls) == 0
}

func (q *callQueue) setLink(l *link) { q.change(func() { q.link, q.window = l, maxSocketCalls }) }

// request asks for a turn. Follow the turn with written, or remove the call.
func (q *callQueue) request(c *queuedCall) { q.change(func() { c.ready = true }) }

// written ends the current turn.
func (q *callQueue) written() { q.change(func() { q.writing = nil }) }

// failed holds later calls back until this one has been sent again or removed.
func (q *callQueue) failed(c *queuedCall) { q.change(func() { c.sentOn, q.window = nil, 1 }) }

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

// change calls f under the lock, and then gives the oldest unsent call its turn if it may have it.
func (q *callQueue) change(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
	if q.link == nil || q.writing != nil {
		return
	}
	i := slices.IndexFunc(q.calls, func(c *queuedCall) bool { return c.sentOn != q.link })
	if i < 0 || !q.calls[i].ready {
		return
	}
	fits := i == 0 || q.link.chains && i < q.window
	// A retry ends the skipping, so it waits until the calls behind it have been skipped.
	awaitsSkips := slices.ContainsFunc(q.calls[i:], func(c *queuedCall) bool { return c.sentOn == q.link })
	if fits && !awaitsSkips {
		c := q.calls[i]
		q.writing, c.ready, c.sentOn = c, false, q.link
		c.turn <- turn{q.link, i > 0}
	}
}
