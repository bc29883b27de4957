package txn

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn/locks"
	"github.com/troupe-go/troupe/internal/entities/txn/sessionstate"
	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/wire"
)

// outcomeGrace lets a commit finish that has begun at the end of an execution's time.
const outcomeGrace = 500 * time.Millisecond

// A Lock is an execution's request for one entity, and then its hold on it.
type Lock struct {
	partition *partition
	host      *Host
	id        lockID
	*lockRequest
	asker               address // zero for the initiator's own lock
	bytes               int64
	requested, deadline time.Time
	called              bool                  // its session has run a call
	readings            []*engine.Reading     // of its calls of optimistic views
	scope               atomic.Pointer[Scope] // of its latest call

	// The partition's mutex guards these.
	granted   time.Time
	overdue   *time.Timer
	step      step            // that waits for the session
	outcome   *engine.Outcome // never changes once it is set
	session   *Session        // nil until it is granted
	calling   int             // the calls for which its method waits
	contended bool            // it was queued behind a transaction that may change the entity
}

// A step is a request under a lock.
type step struct {
	*request
	asker address
	view  bool // its call only reads
}

// newLock takes over r.Lock, which its sender must no longer use.
func newLock(p *partition, h *Host, asker address, r *request) *Lock {
	now := time.Now()
	l := &Lock{
		partition: p, host: h, id: lockID{r.Key, r.Execution}, lockRequest: r.Lock, asker: asker, bytes: int64(len(r.Key.ID)),
		requested: now, deadline: now.Add(min(r.Lock.Within, maxDuration)),
	}
	if r.Call != nil {
		l.bytes += int64(len(r.Call.Arg))
		l.Shared = l.Shared && h.onlyReads(r.Call)
	}
	return l
}

// remedyFor takes the failure of an entity. If its data or its activation is at fault, the transaction fails as
// a plain call would, so that a durable message does not hold up its inbox for ever.
func remedyFor(err error) remedy {
	switch {
	case engine.IsDamage(err):
		return failAsUnreadable
	case errors.Is(err, engine.ErrAborted):
		return failAsDefect
	case errors.Is(err, engine.ErrTemporary) && !codecwait.Is(err):
		return failTemporarily
	}
	return giveWay
}

func (l *Lock) answer(to address, r *reply) {
	r.Declined = r.Declined || l.Direct && !l.called && r.Setback != nil
	l.partition.manager.link.answer(to, l.id.execution, l.id.key, r)
}

func (l *Lock) hasStep() bool { return l.step.request != nil }

// check ends a lock in doubt if its initiator has not told the outcome in time. Otherwise it looks for a lost frame.
func (l *Lock) check(stopping bool) {
	link := l.partition.manager.link
	if stopping || time.Since(l.deadline) >= outcomeGrace || link.unavailable(l.asker.node) != "" {
		l.partition.end(&end{l.id.key, engine.Outcome{Execution: l.id.execution, Verdict: engine.InDoubt}})
	} else if time.Since(l.granted) >= checkEvery/2 {
		link.probe(l.asker.node, 0, probe{l.id.execution, l.id.key})
	}
}

// takeTask returns the task for a holder's outcome, or else for its step. The caller holds the partition's mutex.
func (l *Lock) takeTask() task {
	holder := sessionstate.Holder{Instant: l.Instant, Shared: l.Shared, Called: l.called}
	if l.outcome != nil {
		return task{action: holder.Next(sessionstate.Outcome), holder: l}
	}
	next := l.step
	l.step = step{}
	if len(next.HandOver) > 0 {
		return task{holder.Next(sessionstate.HandOver), l, next}
	}
	return task{holder.Next(sessionstate.Request), l, next}
}

// request returns what the table needs to know of the lock.
func (l *Lock) request() locks.Request {
	return locks.Request{
		Execution: l.id.execution, InOrder: l.InOrder, Patient: l.Patient, Shared: l.Shared, Holding: l.Holding,
		Rank: l.Rank, Order: l.Order.Last,
	}
}

// perform runs a call. A reply with Overran must not be sent, because the call has had one.
func (l *Lock) perform(next step, s *Session) *reply {
	c := next.Call
	scope := newScope(l.id.key, l.deadline, l.Isolated, l.Overlaps, l)
	readsInbox := c.Direct && l.host.Forecast.expectsMessages()
	scope.Skips = l.mayOvertake(s.ctx, c, readsInbox)
	if c.Direct {
		scope.overrun = &overrun{lock: l, asker: next.asker, readInbox: readsInbox}
	}
	l.scope.Store(scope)
	done, err := s.entity.Run(s.branch, c, scope)
	failed := scope.close()
	if c.Direct && scope.overrun.happened {
		return &reply{Overran: true}
	}
	if failed != nil {
		return &reply{Setback: failed}
	}
	if errors.Is(err, inbox.ErrUndeclared) {
		return refusal(awaitDeployment, l.id.key, fmt.Sprintf("unknown method: %.80q", c.Method))
	}
	if err != nil {
		return refusal(giveWay, l.id.key, err.Error())
	}
	r := &reply{Data: done.Data, Write: new(done.Write), Changed: done.Changed, Reads: scope.reads(), Arbitrates: l.partition.manager.arbitrates}
	if done.Reading != nil && marker.IsShared(l.id.execution) && len(l.readings) < engine.MaxReadings {
		l.readings = append(l.readings, done.Reading)
	}
	if c.Direct {
		r.Fitness, r.Undone = scope.Fitness, done.Err != nil && engine.Temporary(done.Err)
		r.Skipped, r.Write.EmptyInbox = scope.Skips, !r.Undone && !readsInbox
	}
	if done.Err != nil {
		r.Error = wire.AppendError(nil, done.Err)
	}
	return r
}

// begin implements coordinator.
func (l *Lock) begin(ctx context.Context, c *outgoing) {
	l.partition.occupy(l)
	if x := l.partition.manager.running(l.id.execution); x != nil {
		x.begin(ctx, c)
	} else {
		c.answered = l.askInitiator(ctx, &nested{Key: c.to, Owner: c.owner.UID, Call: c.Call, Caller: c.caller})
	}
}

// await implements coordinator.
func (l *Lock) await(ctx context.Context, c *outgoing) *reply {
	defer l.partition.vacate(l)
	if c.execution != nil {
		return c.execution.await(ctx, c)
	}
	return c.answered()
}

func (l *Lock) entries(ctx context.Context, typ, index string) *reply {
	return l.askInitiator(ctx, &nested{Key: Key{Type: typ}, Index: index})()
}

func (l *Lock) askInitiator(ctx context.Context, n *nested) (await func() *reply) {
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	n.Execution = l.id.execution
	q := &question{to: l.asker.node, execution: n.Execution, about: n.Key, frame: frame{Nested: n}, done: ctx.Done()}
	replies := l.partition.manager.link.pose(q)
	return func() *reply {
		defer cancel()
		r := l.partition.manager.link.await(q, replies)
		if r == nil {
			return refusal(failTemporarily, n.Key, lateReason)
		}
		return r
	}
}
