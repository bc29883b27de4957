package batch

import (
	"slices"
	"time"
)

const (
	// A larger call gains nothing from sharing, and would delay the others.
	maxSharedRows  = 256
	maxSharedBytes = 256 << 10

	// fullRows is the size from which the fixed cost of a request hardly matters.
	fullRows = 64
	// No call waits for another unless there have been more than freeCalls at once within crowdedFor.
	freeCalls  = 2
	crowdedFor = 100 * time.Millisecond

	maxGather = time.Millisecond
)

// traffic decides when a [Combiner] begins a request, and which calls that takes. It does no I/O.
type traffic struct {
	waiting      []*Call
	rows, bytes  int        // of the waiting calls
	underWay     []*request // the oldest first
	calls        int        // waiting or under way
	crowdedUntil time.Time
	costs        costs

	// The callers that a request has answered often call again at once. Until gatherUntil, the next request waits for as
	// many calls as are expected. They would otherwise split into small groups that take turns.
	expected    int
	gatherUntil time.Time
}

func (t *traffic) add(c *Call, now time.Time) {
	t.waiting = append(t.waiting, c)
	t.rows += c.Rows
	t.bytes += c.Bytes
	t.calls++
	if t.calls > freeCalls {
		t.crowdedUntil = now.Add(crowdedFor)
	}
}

func (t *traffic) withdraw(c *Call) {
	t.remove(slices.Index(t.waiting, c), 1)
	t.calls--
}

// remove returns n waiting calls, from the given index on.
func (t *traffic) remove(from, n int) []*Call {
	removed := slices.Clone(t.waiting[from : from+n])
	t.waiting = slices.Delete(t.waiting, from, from+n)
	for _, c := range removed {
		t.rows -= c.Rows
		t.bytes -= c.Bytes
	}
	return removed
}

// isUrgent reports whether the waiting calls are sent at once. The size of a full request rises with the number that are
// under way, so a busy database gets larger requests rather than more of them.
func (t *traffic) isUrgent(now time.Time) bool {
	n := max(len(t.underWay), 1)
	full := t.rows >= min(n*fullRows, MaxItems) || t.bytes >= n*maxSharedBytes
	quiet := t.calls <= freeCalls && !now.Before(t.crowdedUntil)
	return quiet || full || t.hasOneStream()
}

// departure returns when the waiting calls are sent, unless a call arrives or a request ends before that. They overtake a
// request that takes longer than sharing is worth, and wait longer for each further one.
func (t *traffic) departure() time.Time {
	switch n := len(t.underWay); {
	case n > 0:
		return t.underWay[n-1].began.Add(t.costs.worthWaiting() << min(n-1, 3))
	case len(t.waiting) < t.expected:
		return t.gatherUntil
	}
	return time.Time{}
}

// hasOneStream reports whether a single call waits, and only calls of its own stream are under way.
func (t *traffic) hasOneStream() bool {
	stream := t.waiting[0].Stream
	isOther := func(r *request) bool { return len(r.calls) > 1 || r.calls[0].Stream != stream }
	return stream != "" && len(t.waiting) == 1 && len(t.underWay) > 0 && !slices.ContainsFunc(t.underWay, isOther)
}

// take begins a request with the oldest waiting calls.
func (t *traffic) take(now time.Time) *request {
	n := 0
	for rows, bytes := 0, 0; n < len(t.waiting) && rows < MaxItems && bytes < MaxBytes; n++ {
		rows += t.waiting[n].Rows
		bytes += t.waiting[n].Bytes
	}
	r := &request{calls: t.remove(0, n), began: now}
	for _, c := range r.calls {
		c.request = r
		r.rows += c.Rows
	}
	t.underWay = append(t.underWay, r)
	return r
}

func (t *traffic) end(r *request, now time.Time) {
	i := slices.Index(t.underWay, r)
	t.underWay = slices.Delete(t.underWay, i, i+1)
	t.expected, t.gatherUntil = len(t.waiting)+len(r.calls), now.Add(min(now.Sub(r.began)/2, maxGather))
	t.calls -= len(r.calls)
	t.costs.observe(r, now)
}
