package txn

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
)

// This file has the transactions in which a workflow's run makes direct calls. Each such call could also be a stored
// request, so these transactions never insist. They have one execution, and a call whose lock is refused is taken
// back without ending it. If the execution fails, its command runs again without a transaction.

const (
	// maxDirect is how long such a transaction waits for its callees' nodes, which decline a slow method sooner. Its locks
	// are in doubt after work.DirectWindow and outcomeGrace, which leaves time for the commit.
	maxDirect = 400 * time.Millisecond
	// slowCommit is the duration of a commit at which the next would risk the end of that grace.
	slowCommit = 200 * time.Millisecond

	// busyFor is how long a busy entity gets requests, which its inbox commits in batches.
	busyFor = time.Second
	// inFlight is how much longer the entity itself declines, so that the last of those requests arrive first.
	inFlight = 100 * time.Millisecond
)

// directCalls is what a node knows as the initiator of direct calls.
type directCalls struct {
	supported   bool // see driver.InboxChecker
	avoided     expiringKeys
	pausedUntil atomic.Int64 // in Unix nanoseconds; set after a slow commit
}

// CallsDirectly reports whether the store allows direct calls, and has lately been quick enough for them.
func (s *Service) CallsDirectly() bool {
	return s.direct.supported && time.Now().UnixNano() >= s.direct.pausedUntil.Load()
}

// TakesDirectCalls reports whether an entity is worth an attempt.
func (s *Service) TakesDirectCalls(k Key) bool {
	return s.CallsDirectly() && s.Locks.host(k.Type) != nil && s.direct.avoided.left(k) == 0
}

// MakeDirect precedes the only execution of a transaction for direct calls.
func (t *Transaction) MakeDirect() {
	t.direct, t.optimistic, t.overlaps = true, false, false
	t.readsInbox = t.service.Locks.host(t.own.Type).Forecast.expectsMessages()
}

// IsDirect reports whether MakeDirect was called.
func (t *Transaction) IsDirect() bool { return t.direct }

// maxDuration returns how long an execution may keep other entities waiting.
func (t *Transaction) maxDuration() time.Duration {
	if t.direct {
		return maxDirect
	}
	return maxDuration
}

// directRequest lets only the first callee's lock wait for another transaction. The execution then holds no other
// callee, so it delays nobody and closes no cycle. A request that was stored at once instead would have the store
// refuse the commit of the lock's holder.
func (t *Transaction) directRequest(limit time.Time) *lockRequest {
	first := len(t.plan.Held()) == 2 // with the initiator
	return &lockRequest{
		Name: t.name, Within: max(time.Until(limit)-maxDirect+work.DirectWindow, 0), InOrder: first, Holding: !first,
		Isolated: t.isolated, Order: t.order, Direct: true,
	}
}

// MayCallDirectly precedes [Scope.CallDirectly]. It is false if the call would overtake a message that is known here.
func (s *Scope) MayCallDirectly(k Key) bool {
	x := s.execution.(*Execution)
	service := x.of.service
	return service.TakesDirectCalls(k) && k != s.own && !x.hasSentTo(k) && !service.Locks.host(s.own.Type).Inbox.HasWaiting(s.own.Type, s.own.ID)
}

// CallDirectly makes a call in the initiator's method. After an error, the execution has failed.
func (s *Scope) CallDirectly(ctx context.Context, k Key, c Call, from Caller) (work.DirectResult, error) {
	x := s.execution.(*Execution)
	service := x.of.service
	owner := locateBriefly(ctx, service.Locks.host(k.Type).Locate, k.ID)
	if service.link.unavailable(owner) != "" {
		return work.DirectResult{Outcome: work.Declined}, nil
	}
	first := len(x.members) == 0
	c.Direct, c.Callers = true, []string{s.own.Type + "/" + s.own.ID}
	c.ReadsRunInbox = x.of.readsInbox
	call := &outgoing{Call: c, to: k, owner: owner, caller: progress{Sent: from.Sent}}
	x.begin(ctx, call)
	r := x.await(ctx, call)
	switch {
	case r.Declined && !first && r.Avoid == 0:
		return work.DirectResult{Outcome: work.Postponed}, nil
	case r.Declined:
		service.direct.avoided.add(k, cmp.Or(r.Avoid, busyFor))
		return work.DirectResult{Outcome: work.Declined}, nil
	case r.Setback != nil:
		return work.DirectResult{}, r.Setback.temporary()
	case r.Skipped:
		return work.DirectResult{Outcome: work.Declined}, nil
	case r.Undone:
		return work.DirectResult{Outcome: work.Undone, Fitness: r.Fitness}, nil
	}
	return work.DirectResult{Outcome: work.Answered, Fitness: r.Fitness, Data: r.Data, Error: r.Error}, nil
}

// locateBriefly waits for a home that this node has only to ask for, but not for a shard to move.
func locateBriefly(ctx context.Context, find Locator, id string) troupe.ID {
	if owner, _ := find(id); !owner.IsZero() {
		return owner
	}
	ctx, cancel := context.WithTimeout(ctx, work.DirectWindow/10)
	defer cancel()
	return locate(ctx, find, id)
}

// hasSentTo reports whether a callee has sent an entity a message, which a direct call to it would overtake.
func (x *Execution) hasSentTo(k Key) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	isRecipient := func(m sentMessage) bool { return m.Type == k.Type && m.Entity == k.ID }
	return slices.ContainsFunc(x.root.nested, func(n nestedMessages) bool { return slices.ContainsFunc(n.messages, isRecipient) })
}

// withdraw takes back a call that was declined. Only the entity's own reply may say so. If its method had run, and
// it missed the end of the execution, it would take the commit's marker for the commit of its changes.
//
// An entity whose method has overrun stays a member, because it waits for the outcome and may have had earlier calls.
func (x *Execution) withdraw(call *method, r *reply) {
	x.mu.Lock()
	defer x.mu.Unlock()
	call.end(r)
	if !r.Overran {
		delete(x.members, call.entity)
	}
}

// abandonDirect has the command undone and repeated.
func (x *Execution) abandonDirect(command *engine.Tx) error {
	x.releaseOthers(engine.Outcome{Verdict: engine.Aborted}, nil)
	x.of.meter.LockRefusals.Add(1)
	command.Again()
	return engine.ErrTemporary
}

// commitDirect turns each rejection into an abort, because the requests will find out which call is at fault.
func (x *Execution) commitDirect(own driver.Write, keep bool, send engine.Sender) engine.Outcome {
	own.EmptyInbox = !x.of.readsInbox // an answer would have arrived after the run's waiting signals and cancellations
	g, outcome, began := newGroup(x, own, keep), engine.Outcome{Verdict: engine.Aborted}, time.Now()
	if keep && g.check() == nil {
		var err error
		outcome, err = g.commit(keep, send)
		_ = g.refuse(err)
	}
	if took := time.Since(began); took > slowCommit {
		x.of.service.direct.pausedUntil.Store(time.Now().Add(min(10*took, time.Minute)).UnixNano())
	}
	if outcome.Verdict != engine.Committed {
		x.of.meter.LockRefusals.Add(1)
	}
	x.releaseOthers(outcome, g.refused)
	return withRefusal(outcome, g.refused[x.of.own])
}

// maxWait returns how long a request may wait for its lock.
func (l *Lock) maxWait() time.Duration {
	if l.Direct {
		return l.Within
	}
	return maxLockWait
}

// declineIfBusy precedes the first call under a direct lock. It returns nil unless other work waits for the entity,
// or has done so lately. The lock would keep that work from sharing a commit.
func (s *Session) declineIfBusy(l *Lock) *reply {
	if !l.Direct || l.called {
		return nil
	}
	p, busy := s.partition, &s.partition.manager.busy
	p.mu.Lock()
	_, waiting := p.table.State(s.key)
	p.mu.Unlock()
	left := busy.left(s.key)
	if left == 0 && waiting == 0 && s.entity.Idle() && !l.host.Inbox.HasWaiting(s.key.Type, s.key.ID) {
		return nil
	}
	if left <= inFlight {
		left = busyFor + inFlight
		busy.add(s.key, left)
	}
	r := refusal(giveWay, s.key, "it is busy")
	r.Avoid = left - inFlight
	return r
}

// endDirect takes a lock that has its outcome, and has run a call.
func (s *Session) endDirect(l *Lock) {
	if !l.Direct {
		return
	}
	if l.outcome.Verdict == engine.Committed {
		l.scope.Load().overrun.commit(s.branch)
		return
	}
	s.partition.manager.busy.add(s.key, busyFor+inFlight) // whatever has aborted the call would probably abort the next
	if l.outcome.Outdated {                               // the store has found a message in an inbox
		l.host.Forecast.NoteMessage()
	}
}
