package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/wire"
)

// outcomeGrace lets a commit finish that has begun at the end of an execution's time.
const outcomeGrace = 500 * time.Millisecond

// A Lock is an execution's request for one entity, and then its hold on it.
type Lock struct {
	manager             *Manager
	host                Host
	id                  lockID
	name                string
	asker               address // zero for the initiator's own lock
	bytes               int
	requested, deadline time.Time
	steps               chan step           // of capacity 1
	outcome             chan engine.Outcome // of capacity 1

	// The manager's mutex guards these.
	granted time.Time
	overdue *time.Timer
}

// A step is a call, or without one the request for the lock alone.
type step struct {
	asker address
	call  *Call
}

func newLock(m *Manager, h Host, asker address, r *request) *Lock {
	now := time.Now()
	l := &Lock{
		manager: m, host: h, id: lockID{r.Key, r.Execution}, name: r.Lock.Name, asker: asker, bytes: len(r.Key.ID),
		requested: now, deadline: now.Add(min(r.Lock.Within, maxDuration)), steps: make(chan step, 1), outcome: make(chan engine.Outcome, 1),
	}
	if r.Call != nil {
		l.bytes += len(r.Call.Arg)
	}
	return l
}

// remedyFor takes the failure of an entity. If its data or its activation is at fault, the transaction fails as
// a plain call would, so that a durable message does not hold up its inbox for ever.
func remedyFor(err error) remedy {
	broken := errors.Is(err, engine.ErrUnreadable) || errors.Is(err, engine.ErrTemporary)
	if broken && !codecwait.Is(err) {
		return failTemporarily
	}
	return giveWay
}

// Decline answers for an entity that has been granted the lock, but is about to restart.
func (l *Lock) Decline(err error) {
	l.manager.link.answer(l.asker, l.id.execution, l.id.key, refusal(remedyFor(err), l.id.key, err.Error()))
}

// A Runner runs a call on a participant. Its error means that the entity has failed or lacks the method.
type Runner = func(Call, *Scope) (engine.Step, error)

// Run runs the execution's calls, and returns its outcome. That is in doubt if the initiator has not told it in time.
func (l *Lock) Run(ctx context.Context, run Runner) engine.Outcome {
	link, waited := l.manager.link, time.Since(l.requested)
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	for {
		select {
		case s := <-l.steps:
			r := l.perform(s.call, run)
			r.Waited, waited = waited, 0
			link.answer(s.asker, l.id.execution, l.id.key, r)
		case outcome := <-l.outcome:
			return outcome
		case <-check.C:
			abandoned := ctx.Err() != nil || time.Since(l.deadline) >= outcomeGrace || link.unavailable(l.asker.node) != ""
			if abandoned && len(l.outcome) == 0 {
				return engine.Outcome{Execution: l.id.execution, Verdict: engine.InDoubt}
			}
			link.probe(l.asker.node, 0, probe{l.id.execution, l.id.key})
		}
	}
}

func (l *Lock) perform(c *Call, run Runner) *reply {
	if c == nil {
		return new(reply)
	}
	scope := newScope(l.id.key, l.deadline, l.callNested)
	done, err := run(*c, scope)
	if failed := scope.close(); failed != nil {
		return &reply{Setback: failed}
	}
	if errors.Is(err, inbox.ErrUndeclared) {
		return refusal(awaitDeployment, l.id.key, fmt.Sprintf("unknown method: %.80q", c.Method))
	}
	if err != nil {
		return refusal(giveWay, l.id.key, err.Error())
	}
	r := &reply{Data: done.Data, Write: &done.Write, Changed: done.Changed}
	if done.Err != nil {
		r.Error = wire.AppendError(nil, done.Err)
	}
	return r
}

func (l *Lock) callNested(ctx context.Context, k Key, owner troupe.ID, c *Call) *reply {
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	defer cancel()
	f := frame{Nested: &nested{l.id.execution, k, owner.UID, *c}}
	r := l.manager.link.ask(question{to: l.asker.node, execution: l.id.execution, about: k, frame: f, done: ctx.Done()})
	if r == nil {
		return refusal(failTemporarily, k, "its call has not returned in time")
	}
	return r
}
