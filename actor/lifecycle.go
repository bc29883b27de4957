package actor

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// This file takes a cell through its phases, apart from Running and Looping. The functions are in that order.

// launch runs the first Start on the goroutine of Spawn, and returns its error.
func (r *runner[M]) launch() error {
	core := &r.core
	defer func() { // deferred, because Start may call runtime.Goexit
		core.Enqueue(cell.Runner{Core: core}.Release())
	}()
	r.begin()
	switch {
	case core.Phase() != cell.Unwinding:
		return nil
	case core.Reason == cell.Failed:
		return fmt.Errorf("%s: %w", pathOf(core), r.extras.cause)
	default:
		return &refusal{to: core, err: ErrStopped}
	}
}

// begin starts an incarnation. If Start calls runtime.Goexit, begin runs again and finds that failure.
func (r *runner[M]) begin() {
	core := &r.core
	if reason := core.StopReason(); reason != cell.NoStop {
		r.unwind(reason)
		return
	}
	if !r.hasFailed() {
		r.makeBehavior()
	}
	switch {
	case r.hasFailed() && wasCalledOff(core, r.extras.failure):
		r.extras.failure = nil
		r.unwind(core.StopReason())
	case r.hasFailed():
		r.fail()
	case r.extras != nil && r.extras.loop != nil:
		cell.Runner{Core: core}.Begin(cell.Looping)
		go r.runLoop(r.extras.loop)
	default:
		cell.Runner{Core: core}.Begin(cell.Running)
	}
}

// wasCalledOff reports whether Start has returned an error only because the cell was withdrawn or
// interrupted. That must not be logged, or count towards the limit of restarts.
func wasCalledOff(c *cell.Core, err error) bool {
	return c.IsStopping() && errors.Is(err, extension.ErrUnwanted) || c.StopReason() == cell.Interrupted
}

// makeBehavior calls Start.
func (r *runner[M]) makeBehavior() {
	defer r.catch()
	r.core.InUser = true
	b, err := r.start(r.ctx)
	r.core.InUser = false
	if err == nil && b == nil {
		err = ErrNoBehavior
	}
	if err != nil {
		r.cell().needExtras().failure = err
	}
	r.behavior = b
}

// fail acts on the recorded failure: it drops the current message, and ends the incarnation.
func (r *runner[M]) fail() {
	messageType := ""
	if r.current != nil {
		messageType = fmt.Sprintf("%T", r.current.m)
	}
	err := r.extras.judge(&r.core, messageType)
	r.dropCurrent(ReasonFailed, err)
	r.unwind(cell.Failed)
}

// unwind begins the end of an incarnation. It cancels its context, its timers and its watches, and
// stops its children.
func (r *runner[M]) unwind(reason cell.Reason) {
	if reason == cell.Interrupted {
		x := r.cell().needExtras()
		x.restarts, x.delay = true, 0
	}
	x := r.extras
	cell.Runner{Core: &r.core}.Unwind(reason, x != nil && x.restarts)
	if x == nil {
		return
	}
	if reason == cell.Passivated && r.owner != nil {
		x.awaited.reportTimers(r.owner.self.door)
	}
	x.awaited.cancelAll()
}

// cleanUp runs when the incarnation's children and tasks have ended. If a cleanup function begins a
// task or calls runtime.Goexit, the cell stays in its phase, and cleanUp runs again.
func (r *runner[M]) cleanUp() {
	r.stashRequeued()
	x, core := r.extras, cell.Runner{Core: &r.core}
	for x != nil && len(x.cleanups) > 0 {
		r.guard(x.popCleanup())
		x.logCleanupFailure(&r.core)
	}
	switch {
	case core.HasTasks():
	case x != nil && x.restarts && core.PrepareRestart():
		r.backOff()
	default:
		r.finish()
	}
}

// guard calls a cleanup function.
func (r *runner[M]) guard(f func()) {
	defer r.catch()
	r.core.InUser = true
	f()
	r.core.InUser = false
}

// backOff begins the delay before a restart. The stash goes back in front of the mailbox, so that a
// failure loses only the message that has caused it.
func (r *runner[M]) backOff() {
	x := r.extras
	r.cell().unstash()
	x.loop, x.restarts = nil, false
	cell.Runner{Core: &r.core}.BackOff(x.delay > 0)
	if x.delay > 0 { // The entry is never posted. It only lets restart stop the timer.
		x.awaited.add(&selfMessage[M]{timer: time.AfterFunc(x.delay, r.core.EndDelay)})
	}
}

// restart ends that delay with a new incarnation, unless a stop has ended it.
func (r *runner[M]) restart() {
	core := &r.core
	r.extras.awaited.cancelAll()
	if reason := core.StopReason(); reason != cell.NoStop {
		r.unwind(reason)
		return
	}
	if m := core.Monitor; m != nil {
		m.Touch(core.Runtime())
	}
	core.Mu.Lock()
	cell.Runner{Core: core}.RestartLocked()
	r.ctx = &Ctx[M]{cell.Incarnation{Core: core}}
	core.Mu.Unlock()
}

// finish ends the cell, and passes its unprocessed messages to its owner or to the dead letters.
func (r *runner[M]) finish() {
	core := &r.core
	var cause error
	if core.Reason == cell.Failed {
		cause = r.extras.cause
	}
	core.Mu.Lock()
	cell.Runner{Core: core}.EndLocked()
	queued := r.cell().takeQueuedLocked()
	r.taken = nil
	core.Mu.Unlock()
	var left []Leftover[M]
	for _, s := range queued { // Ticks and termination notices end with the actor.
		switch own := s.self(); {
		case own == nil:
			left = append(left, Leftover[M]{s.m, s.receipt})
		case own.isResult:
			r.dropResult(own, ReasonStopped)
		}
	}
	r.extras, r.behavior = nil, nil // A Ref may keep the cell for long, but must not keep the user's state.
	if r.owner != nil && r.owner.ended != nil {
		r.owner.ended(left, StopReason(core.Reason), cause)
	} else {
		for _, l := range left {
			drop(core, l.Message, ReasonStopped, withFate(ErrNoReply, NotHandled))
			if l.Receipt != nil {
				l.Receipt.Handled()
			}
		}
	}
	cell.Family{Core: core}.Leave()
}
