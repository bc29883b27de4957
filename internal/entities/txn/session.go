package txn

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/txn/sessionstate"
	"github.com/troupe-go/troupe/store/driver"
)

// maxChain is how long a session takes successors. The timers and callbacks of its executions wait for its end.
const maxChain = 50 * time.Millisecond

// A Session serves the locks that use one engine.Branch, on their entity's goroutine or on a [Loan].
// It has several holders while they
// share the lock. An exclusive holder has a successor once it is sealed: at its hand-over, or at a call that is expected to be its last.
// Between their calls it answers guests. A session without a holder does only that.
type Session struct {
	partition *partition
	key       Key
	began     time.Time
	holders   []*Lock
	single    [1]*Lock // backs holders until there are two
	left      int      // of the requests in its round
	entity    Entity
	loan      Loan   // nil on the entity's goroutine
	view      string // the last that was called under a shared lock, unless that is optimistic

	// Accept sets these.
	ctx    context.Context
	branch *engine.Branch
	before int64

	// The partition's mutex guards these.
	parked   bool          // it waits until it is roused
	signal   chan struct{} // of capacity 1; nil on a loan
	checkDue bool
}

func (p *partition) newSession(k Key, e Entity, round int) *Session {
	s := &Session{partition: p, key: k, began: time.Now(), entity: e, left: round}
	s.holders = s.single[:0]
	s.loan, _ = e.(Loan)
	if s.loan == nil {
		s.signal = make(chan struct{}, 1)
	}
	return s
}

// take adds the lock that the table has granted, if any. The caller holds the partition's mutex.
func (s *Session) take(execution string) {
	if execution == "" {
		return
	}
	l := s.partition.locks[lockID{s.key, execution}]
	l.granted, l.session = time.Now(), s
	waited := l.granted.Sub(l.requested)
	l.host.Meter.LockWait.Add(waited)
	if l.contended {
		s.partition.manager.contention.note(s.key, "", waited)
	}
	s.holders = append(s.holders, l)
	s.left--
}

func (s *Session) release(l *Lock) {
	s.holders = slices.DeleteFunc(s.holders, func(other *Lock) bool { return other == l })
	s.partition.release(l)
}

// hasTurn reports whether the session may take another lock. After its round, it goes on only while no message waits.
func (s *Session) hasTurn(limit time.Duration) bool {
	return time.Since(s.began) < limit && (s.left > 0 || s.entity.Idle())
}

// Decline answers for an entity that is about to restart.
func (s *Session) Decline(err error) {
	for _, l := range append(s.partition.takeGuests(s.key), s.holders...) {
		l.answer(l.asker, refusal(remedyFor(err), s.key, err.Error()))
	}
}

// Accept gives the session its entity's branch, and the sequence number at which that begins.
func (s *Session) Accept(ctx context.Context, branch *engine.Branch, before int64) {
	s.ctx, s.branch, s.before = ctx, branch, before
}

// proceed runs the executions' calls, ends the branch and releases the locks. On a loan it returns as soon as the
// session is parked, and is called again when that is roused.
func (s *Session) proceed() (parked bool) {
	defer func() {
		if !parked {
			s.close()
		}
	}()
	if s.branch == nil {
		s.entity.Open(s)
	}
	if s.branch == nil { // it has declined
		return false
	}
	outcome := s.serveHolders()
	if outcome == nil {
		return true
	}
	s.branch.End(*outcome)
	s.branch = nil
	s.entity.Ended(s.before)
	return false
}

func (s *Session) close() {
	if s.branch != nil { // after a panic
		s.branch.Abandon()
	}
	s.partition.mu.Lock()
	defer s.partition.mu.Unlock()
	for _, l := range s.holders {
		s.partition.discard(l) // the end of the round wakes the entity
	}
}

// serveHolders returns the outcome of the branch's current execution, or nil if the session is parked on a loan.
func (s *Session) serveHolders() *engine.Outcome {
	for s.serveGuests(); len(s.holders) > 0; s.serveGuests() {
		t := s.poll()
		l, next := t.holder, t.step
		switch t.action {
		case sessionstate.Acknowledge:
			l.answer(next.asker, new(reply))
			s.release(l)
		case sessionstate.Perform:
			if r := s.declineIfBusy(l); r != nil {
				l.answer(next.asker, r)
				s.release(l)
				continue
			}
			r := s.perform(l, next)
			if r.Sealed {
				s.sealEarly(l)
			}
			if !r.Overran {
				l.answer(next.asker, r)
			}
		case sessionstate.Seal:
			chain := s.seal(l)
			chain <- handOverOf(s.partition.manager.link, next.asker, next.request)
		case sessionstate.Release:
			s.release(l)
		case sessionstate.Confirm:
			s.branch.Confirm(*l.outcome, l.readings)
			s.release(l)
		case sessionstate.End:
			s.endDirect(l)
			return l.outcome
		case sessionstate.Check:
			for _, l := range s.holders {
				l.check(s.ctx.Err() != nil)
			}
		case sessionstate.ServeGuests: // the loop does that after every action
		case sessionstate.Sleep:
			<-s.signal
		case sessionstate.Suspend:
			return nil
		}
	}
	s.noteBlockedWriters()
	return &engine.Outcome{Verdict: engine.Aborted}
}

// serveGuests runs their views. A result that no promise covers may show uncommitted changes, so
// its guest must wait for the lock instead.
func (s *Session) serveGuests() {
	guests := s.partition.takeGuests(s.key)
	defer func() {
		for _, l := range guests { // after a panic
			s.partition.demote(l)
		}
	}()
	for ; len(guests) > 0; guests = guests[1:] {
		l := guests[0]
		r := l.perform(l.step, s)
		var promise *driver.Promise
		if len(l.readings) > 0 {
			promise = s.branch.Promise(l.readings[0])
		}
		if promise == nil {
			s.partition.demote(l)
			continue
		}
		waited := time.Since(l.requested)
		l.host.Meter.LockWait.Add(waited)
		l.answer(l.asker, &reply{Data: r.Data, View: true, Promise: promise, Waited: waited})
	}
}

// noteBlockedWriters follows the last holder, and records how long readers have kept others waiting.
func (s *Session) noteBlockedWriters() {
	if s.view == "" || s.branch.Chained() > 0 {
		return
	}
	var waited time.Duration
	p := s.partition
	p.mu.Lock()
	if queue := p.table.Waiting(s.key); len(queue) > 0 && !queue[0].Shared {
		waited = time.Since(p.locks[lockID{s.key, queue[0].Execution}].requested)
	}
	p.mu.Unlock()
	if !s.entity.Idle() { // a message waits
		waited = time.Since(s.began)
	}
	p.manager.contention.note(s.key, s.view, min(waited, time.Since(s.began)))
}

// A task is what a session must do next.
type task struct {
	action sessionstate.Action
	holder *Lock // nil unless the action concerns one
	step   step
}

// poll lets readers join, and returns the next task. If there is none, it parks the session.
func (s *Session) poll() task {
	last := s.holders[0].Shared && !s.hasTurn(maxDuration)
	s.partition.mu.Lock()
	defer s.partition.mu.Unlock()
	if s.holders[0].Shared {
		for _, execution := range s.partition.table.Join(s.key, last) {
			s.take(execution)
		}
	}
	for _, l := range s.holders {
		if l.outcome != nil || l.hasStep() {
			return l.takeTask()
		}
	}
	if p := s.partition; !p.checking {
		p.checking = true
		time.AfterFunc(checkEvery, p.requestChecks)
	}
	action := sessionstate.Waiting{CheckDue: s.checkDue, HasGuests: len(s.partition.table.Guests(s.key)) > 0, OnLoan: s.loan != nil}.Next()
	s.checkDue = false
	s.parked = action == sessionstate.Sleep || action == sessionstate.Suspend
	return task{action: action}
}

// requestChecks has the sessions look whether their older locks have lost their executions.
func (p *partition) requestChecks() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checking = len(p.locks) > 0
	if p.checking {
		time.AfterFunc(checkEvery, p.requestChecks)
	}
	for _, l := range p.locks {
		if l.session != nil && time.Since(l.granted) >= checkEvery/2 {
			l.session.checkDue = true
			l.session.rouse()
		}
	}
}

// rouse has a parked session poll again. s may be nil. The caller holds the partition's mutex.
func (s *Session) rouse() {
	if s == nil || !s.parked {
		return
	}
	s.parked = false
	if s.loan != nil {
		s.partition.manager.workers.run(s)
	} else {
		wake.Signal(s.signal)
	}
}

func (s *Session) perform(l *Lock, next step) *reply {
	if next.Flush {
		err := s.branch.Flush()
		if err != nil {
			return refusal(giveWay, s.key, err.Error())
		}
	}
	if next.Call == nil {
		return new(reply)
	}
	waiting, allowed := s.prepareCall(l, next.view)
	if !allowed {
		return refusal(runAgain, s.key, "other transactions read it")
	}
	l.called = true
	if l.Shared && !next.Call.Optimistic && s.partition.manager.arbitrates {
		s.view = next.Call.Method
	}
	r := l.perform(next, s)
	r.View, r.Chained = next.view, s.branch.Chained() > 0
	if next.Lock != nil {
		r.Waited = l.granted.Sub(l.requested)
	}
	if l.Chains && !l.Shared {
		r.Contenders = waiting + s.branch.Chained()
	}
	r.Sealed = next.Last && r.Contenders > 0 && r.Setback == nil && r.Error == nil
	return r
}

// prepareCall upgrades the lock if the call needs that, and returns the length of its queue.
func (s *Session) prepareCall(l *Lock, view bool) (waiting int, allowed bool) {
	s.partition.mu.Lock()
	defer s.partition.mu.Unlock()
	if l.Shared && !view {
		upgraded := s.partition.table.Upgrade(s.key)
		l.Shared = !upgraded
	}
	return len(s.partition.table.Waiting(s.key)), view || !l.Shared
}

func (s *Session) sealEarly(l *Lock) {
	chain := s.seal(l)
	s.partition.manager.sealed.add(l.id, chain)
	if l.outcome != nil { // the execution has ended during its call
		s.partition.manager.sealed.complete(l.id, engine.HandOver{})
	}
}

// seal ends the holder's lock, and gives it to the next request if that can follow in the chain.
func (s *Session) seal(l *Lock) chan<- engine.HandOver {
	chain, extensible := s.branch.Seal()
	p, goesOn := s.partition, extensible && s.hasTurn(maxChain)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.discard(l)
	s.holders = s.holders[:0]
	if queue := p.table.Waiting(s.key); goesOn && len(queue) > 0 {
		if first := p.locks[lockID{s.key, queue[0].Execution}]; first.Chains && !first.Shared && first.Order.Last.Equal(l.Order.Last) {
			s.take(p.table.Grant(s.key))
		}
	}
	return chain
}
