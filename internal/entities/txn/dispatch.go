package txn

import (
	"cmp"
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/wire"
)

const lateReason = "its call has not returned in time"

// An outgoing is a call on its way from a method to the execution.
type outgoing struct {
	Call
	to     Key
	owner  troupe.ID
	caller progress

	// The coordinator sets these.
	answered  func() *reply // nil if the execution is on this node
	execution *Execution
	turn      <-chan struct{} // nil unless the call must wait for an earlier one
	refused   *reply
	request   request
	method    *method
}

// begin implements coordinator.
func (x *Execution) begin(_ context.Context, c *outgoing) {
	c.execution = x
	c.method, c.turn, c.refused = x.place(c)
}

// await implements coordinator. It sends the call when that has its turn, and records the reply.
func (x *Execution) await(ctx context.Context, c *outgoing) *reply {
	if c.refused != nil {
		return c.refused
	}
	if c.turn != nil {
		select {
		case <-c.turn:
		case <-ctx.Done():
			x.fail(&setback{failTemporarily, c.to, lateReason})
		case <-x.ctx.Done():
			x.fail(&setback{failTemporarily, c.to, lateReason})
		}
	}
	q, r := x.prepare(c.method, c)
	if r == nil {
		q.done, q.ended = ctx.Done(), x.ctx.Done()
		r = x.ask(q)
	}
	if !r.endsCall() {
		r = refusal(failTemporarily, c.to, lateReason)
	}
	x.of.noteOrder(r)
	if r.Declined {
		x.withdraw(c.method, r)
	} else {
		x.record(c.method, r)
	}
	return r
}

// place adds a call to the tree and to its entity's queue.
func (x *Execution) place(c *outgoing) (m *method, turn <-chan struct{}, refused *reply) {
	x.mu.Lock()
	defer x.mu.Unlock()
	caller := x.callerOf(&c.Call)
	switch {
	case x.closed || x.failure != nil || caller == nil:
		return nil, nil, x.ended(c.to)
	case x.members[c.to] == nil && len(x.members)+1 == maxEntities:
		x.rejection = fmt.Errorf("%w: a transaction has at most %d entities", engine.ErrTooLarge, maxEntities)
		return nil, nil, &reply{Error: wire.AppendError(nil, x.rejection)}
	case x.members[c.to] == nil:
		x.members[c.to] = new(member)
	}
	x.noteGranted(caller)
	m = caller.begin(c.to, c.View, c.caller)
	x.overlapped = x.overlapped || len(caller.running) > 1
	queue := &x.members[c.to].calls
	if queue.overtaken(m) || caller.view && x.overlapped {
		x.failure = x.againInTurn()
		return m, nil, nil
	}
	return m, queue.add(m), nil
}

// callerOf returns the method that makes a call, or nil if that has returned. The caller holds the mutex.
func (x *Execution) callerOf(c *Call) *method {
	k := c.LastCaller()
	if k == x.of.own {
		return &x.root
	}
	if m := x.members[k]; m != nil && m.calls.current != nil && !m.calls.current.returned {
		return m.calls.current
	}
	return nil
}

// ended returns the reply to a call that must not be made. The caller holds the mutex.
func (x *Execution) ended(k Key) *reply {
	return &reply{Setback: cmp.Or(x.failure, &setback{failTemporarily, k, "the execution has ended"}), View: true}
}

// againInTurn returns a setback after which the transaction's calls do not overlap. The caller holds the mutex.
func (x *Execution) againInTurn() *setback {
	x.course.collided = true
	return &setback{runAgain, x.of.own, "its concurrent calls depend on each other"}
}

// prepare returns the question for a call that has its turn. It returns a reply instead if none may be asked.
func (x *Execution) prepare(m *method, c *outgoing) (q question, refused *reply) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.course.sealed && !x.closed {
		x.failure = cmp.Or(x.failure, x.misguessed())
	}
	if x.closed || x.failure != nil {
		return q, x.ended(c.to)
	}
	x.members[c.to].calls.current = m
	r := &c.request
	q = x.questionFor(r, c.to, c.owner)
	r.Call, r.Last = &c.Call, x.course.calls+1 == x.lastCall && m.isLatest()
	if r.Lock == nil {
		return q, nil
	}
	r.Lock.Promise = c.Optimistic && x.of.optimistic && x.of.plan.OnlyReads(c.to)
	if r.Lock.InOrder && r.Lock.Overlaps {
		q.interrupt, q.meanwhile = x.replaceWaiter(m, q.to)
	}
	return q, nil
}

// questionFor fills in a request without a call, and returns its question. It asks for the lock, unless the execution has that.
// The caller holds the mutex.
func (x *Execution) questionFor(r *request, k Key, owner troupe.ID) question {
	t := x.of
	*r = request{Execution: x.id, Key: k, Lock: t.requestFor(k, x.limit)}
	if t.service.suspects.has(k) {
		x.lastCall = 0
	}
	if r.Lock != nil {
		t.owners[k] = owner
	}
	return question{to: t.owners[k], execution: x.id, about: k, frame: frame{Request: r}}
}

// A waiter is the call that has asked for an execution's highest lock, and so may be waiting for another transaction.
type waiter struct {
	call       *method
	outOfOrder chan struct{}
}

// replaceWaiter takes a call that asks for a lock above all others. The last such call must not go on waiting.
// It tells its entity so itself, because the frame must follow its request. The caller holds the mutex.
func (x *Execution) replaceWaiter(m *method, owner troupe.ID) (interrupt <-chan struct{}, meanwhile func()) {
	wake.Signal(x.waiter.outOfOrder)
	outOfOrder := make(chan struct{}, 1)
	x.waiter = waiter{m, outOfOrder}
	return outOfOrder, func() {
		_ = x.of.service.link.send(owner, x.id, frame{OutOfOrder: &probe{x.id, m.entity}})
		time.AfterFunc(blockedAfter, func() { wake.Signal(outOfOrder) }) // a frame may be lost, and a guest may join the queue later
	}
}

// noteGranted takes a method that is running, and so waits for no lock. The caller holds the mutex.
func (x *Execution) noteGranted(m *method) {
	if x.waiter.call == m {
		x.waiter = waiter{}
	}
}
