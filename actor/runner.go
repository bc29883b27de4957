package actor

import (
	"context"
	"errors"
	"runtime/debug"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
)

// A runner is a Cell with the methods that only its runner may call. This file has those that handle
// messages.
type runner[M any] Cell[M]

func (r *runner[M]) cell() *Cell[M] { return (*Cell[M])(r) }

// quantum is how many messages an actor handles in one turn, before the worker serves other actors.
const quantum = 64

// run implements cell.Typed.Run.
func (r *runner[M]) run() (again bool) {
	switch r.core.Phase() {
	case cell.Starting:
		r.begin()
	case cell.Running:
		again = r.batch()
		if !again || r.core.Phase() != cell.Unwinding {
			return again
		}
		r.cleanUp() // It has no child or task to wait for, so this needs no turn of its own.
	case cell.Looping:
		r.leaveLoop()
	case cell.Unwinding:
		r.cleanUp()
	case cell.BackingOff:
		r.restart()
	case cell.Ended, cell.Announced:
	}
	return cell.Runner{Core: &r.core}.Release()
}

// batch handles up to a quantum of messages, and then ends the incarnation if it has failed or must stop.
func (r *runner[M]) batch() (again bool) {
	core := &r.core
	for budget := quantum; budget > 0 && !r.hasFailed() && !core.IsStopping(); {
		needsFetch := r.needsFetch()
		if needsFetch {
			if rests := r.fetch(false); rests {
				return false
			}
		}
		// A slow message or a freeze may have outlasted the node's ownership. The check follows the fetch,
		// so that a message that was sent during a pause cannot read a state that a new owner has changed.
		if (cell.Pause{Core: core}).Holds() {
			break
		}
		core.HasJustFetched = needsFetch && r.owner != nil
		budget = r.handle(budget)
		core.HasJustFetched = false
	}
	switch reason := core.StopReason(); {
	case r.hasFailed():
		r.fail()
	case reason != cell.NoStop:
		r.unwind(reason)
	}
	return cell.Runner{Core: core}.Release()
}

// handle gives taken messages to the behavior, and returns what is left of the budget. After a failure,
// the message stays current, so that fail can report it. One deferred call serves the whole series.
func (r *runner[M]) handle(budget int) int {
	defer r.catch()
	observers := &r.core.Runtime().Observers
	for ; budget > 0 && !r.core.IsStopping(); budget-- {
		s := r.next()
		if s == nil {
			break
		}
		var ask askstate.Tracker
		if r.owner != nil && r.owner.monitor.Flags.Load() != 0 && r.skips(s, &ask) {
			continue
		}
		if s.receipt != nil && !r.admit(s) {
			if r.hasFailed() {
				break
			}
			continue
		}
		r.current, r.core.InUser = s, true
		if r.owner != nil {
			r.show(s)
		}
		var err error
		if r.owner != nil && observers.Load() > 0 {
			err = r.behaveObserved()
		} else {
			err = r.behavior(r.ctx, s.m)
		}
		r.core.InUser = false
		if err != nil && !r.tolerates(err) {
			break
		}
		if !ask.IsZero() && !s.isStashed() {
			ask.Advance(askstate.StageNoReply)
		}
		r.done()
	}
	return budget
}

// catch is deferred around the user's code. It records a panic or a runtime.Goexit as a failure.
func (r *runner[M]) catch() {
	p := recover()
	if !r.core.InUser {
		return
	}
	r.core.InUser = false
	r.cell().needExtras().failure = &panicked{p, debug.Stack()}
}

func (r *runner[M]) hasFailed() bool { return r.extras != nil && r.extras.failure != nil }

// show publishes the type of a managed cell's current message. That takes the lock only if it differs
// from that of the previous one.
func (r *runner[M]) show(s *slot[M]) {
	if t := r.cell().messageType().typeOf(&s.m); any(t) != r.owner.monitor.Current {
		cell.Runner{Core: &r.core}.SetCurrent(t)
	}
}

// An expiryListener is a [Door] that counts the asks which its cells skip.
type expiryListener interface{ Expired(key string) }

// skips reports whether a managed cell has dropped s, because it is an ask that nobody waits for any
// more. If s is another ask, it marks that as running and stores it in ask.
func (r *runner[M]) skips(s *slot[M], ask *askstate.Tracker) bool {
	m, self := &r.owner.monitor, &r.owner.self
	if m.Has(askstate.FlagWatched) {
		m.Flags.And(^uint32(askstate.FlagWatched))
		m.Touch(r.core.Runtime())
	}
	if s.self() != nil || !m.Has(askstate.FlagAskable) {
		return false
	}
	switch t := r.cell().messageType().track(&s.m); {
	case t.IsZero():
	case t.SkippableAt(cell.Runner{Core: &r.core}.FetchTime()):
		countExpired(&r.core, s.m)
		if d, ok := self.door.(expiryListener); ok {
			d.Expired(self.key)
		}
		r.current = s
		r.done()
		return true
	default:
		m.SetBegunBefore(t.Started())
		t.Advance(askstate.StageRunning)
		*ask = t
	}
	return false
}

// countExpired makes a skipped ask a dead letter. Its asker has gone, so it needs no error.
func countExpired(c *cell.Core, m any) {
	systemOf(c).letters.add(DeadLetter{pathOf(c), m, ReasonExpired})
}

// An askReceipt makes a cell that is not managed treat an ask as a managed one would; see
// actorhook.TellTracked.
type askReceipt struct{ ask askstate.Tracker }

func (r askReceipt) Handled() { r.ask.Advance(askstate.StageNoReply) }

// admit reports whether a slot that has a receipt is to be handled.
func (r *runner[M]) admit(s *slot[M]) bool {
	if own := s.self(); own != nil {
		return r.admitSelfMessage(s, own)
	}
	tracked, ok := s.receipt.(askReceipt)
	if ok && tracked.ask.Skippable() {
		countExpired(&r.core, s.m)
		return false
	}
	tracked.ask.Advance(askstate.StageRunning)
	return true
}

// tolerates reports whether the actor goes on after a handler's error. Otherwise it records the failure.
func (r *runner[M]) tolerates(err error) bool {
	if _, ok := err.(*unsent); ok { //nolint:errorlint // a failure that is joined with it remains one
		return true
	}
	switch {
	case errors.Is(withoutOutcome(err), ErrUnhandled):
		r.dropCurrent(ReasonUnhandled, ErrUnhandled)
	case echoesStop(&r.core, err):
		r.dropCurrent(ReasonStopped, ErrNoReply)
	default:
		r.cell().needExtras().failure = err
		return false
	}
	return true
}

// echoesStop reports whether an error only says that the actor has been asked to stop, which is no failure.
func echoesStop(c *cell.Core, err error) bool {
	return c.IsStopping() && (errors.Is(err, ErrStopped) || errors.Is(err, context.Canceled))
}

// dropCurrent makes the current message, if there is one, a dead letter, and fails its ask with err. A
// message that has been stashed is spared, because it will be handled again.
func (r *runner[M]) dropCurrent(reason Reason, err error) {
	s := r.current
	if s == nil {
		return
	}
	if !s.isStashed() {
		drop(&r.core, s.m, reason, withFate(err, Handled))
	}
	r.done()
}

// done ends the current message, if there is one, and calls its receipt.
func (r *runner[M]) done() {
	s := r.current
	r.current, r.core.HasJustFetched = nil, false
	if s == nil || s.receipt == nil {
		return
	}
	receipt := s.receipt
	s.receipt = nil
	receipt.Handled()
}
