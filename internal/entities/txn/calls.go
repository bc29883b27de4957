package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// A method is a node in the tree of an execution's calls. The root is the initiator's method.
//
// Calls may overlap, but they must act as if each had returned before its caller made the next. That is the order of
// their paths, and it is also the order of their messages. The execution's mutex guards the tree.
type method struct {
	entity Key
	caller *method
	number int  // among the calls of its caller, counted from 1
	after  int  // the number of the caller's own messages that precede it
	view   bool // as far as its caller's node knows

	calls   int       // that it has made
	running []*method // those of them that have not returned
	indexed bool      // see progress
	// These describe its calls that have returned.
	nested  []nestedMessages // in order
	changed bool
	waited  time.Duration // for locks; overlapping waits count once

	waitedBefore time.Duration // its caller's, when it began
	returned     bool
	successor    chan struct{} // nil unless the entity's next call waits for it
}

// progress describes a method at the moment at which it makes a call.
type progress struct {
	Sent    int  `cbor:"1,keyasint,omitempty"` // the number of durable messages that it has sent
	Indexed bool `cbor:"2,keyasint,omitempty"` // it can be asked for its entity's index entries
}

// nestedMessages are all the messages that one call has sent, at any depth.
type nestedMessages struct {
	number, after int // see method
	messages      []sentMessage
}

type sentMessage struct {
	sender Key
	driver.Message
}

// begin adds a call that m makes.
func (m *method) begin(callee Key, view bool, at progress) *method {
	m.calls++
	call := &method{entity: callee, caller: m, number: m.calls, after: at.Sent, view: view, waitedBefore: m.waited}
	m.running, m.indexed = append(m.running, call), at.Indexed
	return call
}

// end passes what a call has done on to its caller.
func (m *method) end(r *reply) {
	caller := m.caller
	if messages := m.messages(r.messages()); len(messages) > 0 {
		at, _ := slices.BinarySearchFunc(caller.nested, m.number, func(n nestedMessages, number int) int { return cmp.Compare(n.number, number) })
		caller.nested = slices.Insert(caller.nested, at, nestedMessages{m.number, m.after, messages})
	}
	caller.running = slices.DeleteFunc(caller.running, func(other *method) bool { return other == m })
	caller.changed = caller.changed || m.changed || r.Changed
	caller.waited = max(caller.waited, m.waitedBefore+m.waited+r.Waited)
	m.returned = true
	wake.Signal(m.successor)
}

// appendPath appends the numbers of the calls that lead to m.
func (m *method) appendPath(path []int) []int {
	if m.caller == nil {
		return path
	}
	return append(m.caller.appendPath(path), m.number)
}

// precedes is false if other is nil.
func (m *method) precedes(other *method) bool {
	var own, others [8]int
	return other != nil && slices.Compare(m.appendPath(own[:0]), other.appendPath(others[:0])) < 0
}

// isLatest reports whether all earlier calls have returned, apart from m's callers, and no later one has begun.
func (m *method) isLatest() bool {
	if m.caller == nil {
		return true
	}
	return len(m.caller.running) == 1 && m.number == m.caller.calls && m.caller.isLatest()
}

// innermost returns the earliest running method that waits for no call.
func (m *method) innermost() *method {
	if len(m.running) == 0 {
		return m
	}
	return m.running[0].innermost()
}

// messages merges the method's own messages with those of its calls, in the order of sending.
func (m *method) messages(own []driver.Message) (all []sentMessage) {
	calls := m.nested
	for i, message := range own {
		for ; len(calls) > 0 && calls[0].after <= i; calls = calls[1:] {
			all = append(all, calls[0].messages...)
		}
		all = append(all, sentMessage{m.entity, message})
	}
	for _, call := range calls {
		all = append(all, call.messages...)
	}
	return all
}

// A callQueue has an execution's calls to one entity, which run one at a time. A call waits only for earlier
// calls and for views, so no two wait for each other.
type callQueue struct {
	current, tail       *method // the last that was sent, and the last that was added
	latest, latestWrite *method // in the order of paths
}

// overtaken reports whether a later call has come first. Only two views may change places.
func (q *callQueue) overtaken(m *method) bool {
	return m.precedes(q.latestWrite) || !m.view && m.precedes(q.latest)
}

// add returns a channel that gets a value when it is m's turn, or nil if it is already.
func (q *callQueue) add(m *method) (turn chan struct{}) {
	if q.tail != nil && !q.tail.returned {
		turn = make(chan struct{}, 1)
		q.tail.successor = turn
	}
	q.tail = m
	if !m.precedes(q.latest) {
		q.latest = m
	}
	if !m.view {
		q.latestWrite = m
	}
	return turn
}
