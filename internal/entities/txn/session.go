package txn

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
)

// maxChain is how long a session takes successors. The timers and callbacks of its executions wait for its end.
const maxChain = 50 * time.Millisecond

// A Session serves the locks that use one engine.Branch, on their entity's goroutine. It has several holders while they
// share the lock. An exclusive holder has a successor once it is sealed: at its hand-over, or at a call that is expected to be its last.
type Session struct {
	manager *Manager
	key     Key
	began   time.Time
	signal  chan struct{} // of capacity 1: a holder has a step or an outcome, or a request can join
	holders []*Lock
	left    int // of the requests in its round
	entity  Entity
	branch  *engine.Branch
	run     Runner
}

// take adds a lock that the table has granted. The caller holds the manager's mutex.
func (s *Session) take(execution string) {
	l := s.manager.locks[lockID{s.key, execution}]
	l.granted, l.signal = time.Now(), s.signal
	l.host.Meter.LockWait.Add(l.granted.Sub(l.requested))
	s.holders = append(s.holders, l)
	s.left--
}

func (s *Session) release(l *Lock) {
	s.holders = slices.DeleteFunc(s.holders, func(other *Lock) bool { return other == l })
	s.manager.release(l)
}

// hasTurn reports whether the session may take another lock. After its round, it goes on only while no message waits.
func (s *Session) hasTurn(limit time.Duration) bool {
	return time.Since(s.began) < limit && (s.left > 0 || s.entity.Idle())
}

// serve returns how many requests of the round are left.
func (s *Session) serve(e Entity, round int) (left int) {
	s.entity, s.left = e, round-1
	defer func() {
		for _, l := range s.holders {
			s.manager.release(l)
		}
	}()
	e.Serve(s)
	return s.left
}

// Decline answers for an entity that is about to restart.
func (s *Session) Decline(err error) {
	l := s.holders[0]
	l.answer(l.asker, refusal(remedyFor(err), s.key, err.Error()))
}

// Run runs the executions' calls, and ends the branch.
func (s *Session) Run(ctx context.Context, branch *engine.Branch, run Runner) {
	s.branch, s.run = branch, run
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	for len(s.holders) > 0 {
		l, next, outcome := s.poll()
		switch {
		case l == nil:
			s.wait(ctx, check.C)
		case next != nil && l.Instant:
			l.answer(next.asker, new(reply))
			s.release(l)
		case next != nil && len(next.HandOver) > 0:
			chain := s.seal(l)
			chain <- handOverOf(s.manager.link, next.asker, next.request)
		case next != nil:
			r := s.perform(l, next)
			if r.Sealed {
				s.sealEarly(l)
			}
			l.answer(next.asker, r)
		case !l.called: // so the initiator has no write
			s.release(l)
		case l.Shared:
			branch.Confirm(*outcome)
			s.release(l)
		default:
			branch.End(*outcome)
			return
		}
	}
	branch.End(engine.Outcome{Verdict: engine.Aborted})
}

// poll lets readers join, and returns a holder with its step or its outcome, if one has either.
func (s *Session) poll() (*Lock, *step, *engine.Outcome) {
	last := s.holders[0].Shared && !s.hasTurn(maxDuration)
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()
	if s.holders[0].Shared {
		for _, execution := range s.manager.table.Join(s.key, last) {
			s.take(execution)
		}
	}
	for _, l := range s.holders {
		if l.outcome != nil {
			return l, nil, l.outcome
		}
		if next := l.step; next != nil {
			l.step = nil
			return l, next, nil
		}
	}
	return nil, nil, nil
}

func (s *Session) wait(ctx context.Context, check <-chan time.Time) {
	select {
	case <-s.signal:
	case <-check:
		for _, l := range s.holders {
			l.check(ctx.Err() != nil)
		}
	}
}

func (s *Session) perform(l *Lock, next *step) *reply {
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
	r := l.perform(next.Call, s.run)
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
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()
	if l.Shared && !view {
		upgraded := s.manager.table.Upgrade(s.key)
		l.Shared = !upgraded
	}
	return len(s.manager.table.Waiting(s.key)), view || !l.Shared
}

func (s *Session) sealEarly(l *Lock) {
	chain := s.seal(l)
	s.manager.sealed.add(l.id, chain)
	if l.outcome != nil { // the execution has ended during its call
		s.manager.sealed.complete(l.id, engine.HandOver{})
	}
}

// seal ends the holder's lock, and gives it to the next request if that can follow in the chain.
func (s *Session) seal(l *Lock) chan<- engine.HandOver {
	chain, extensible := s.branch.Seal()
	m, goesOn := s.manager, extensible && s.hasTurn(maxChain)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.discard(l)
	s.holders = s.holders[:0]
	if queue := m.table.Waiting(s.key); goesOn && len(queue) > 0 {
		if first := m.locks[lockID{s.key, queue[0].Execution}]; first.Chains && !first.Shared {
			s.take(m.table.Grant(s.key))
		}
	}
	return chain
}

// notify wakes the reader of a channel of capacity 1, which may be nil.
func notify(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}
