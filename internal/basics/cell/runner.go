package cell

// A Runner has the operations that only a cell's runner may use. They include all changes of phase.
type Runner struct{ Core *Core }

// Release gives up the role of the runner, unless the cell has more to do. If it returns true, the
// caller is still the runner, and must go on or call [Core.Enqueue].
func (r Runner) Release() (ready bool) {
	c := r.Core
	c.Mu.Lock()
	ready = c.hasWorkLocked()
	c.queued = ready
	c.Mu.Unlock()
	return ready
}

// RestLocked follows a look into an empty mailbox. It reports false if the cell must stop instead,
// because it has been drained or a stop is requested.
//
// Otherwise a worker is no longer the runner. A loop stays the runner, and is woken for the next message
// if loopWillWait is true. Doing this under the same lock as that look keeps invariant 2.
func (r Runner) RestLocked(loopWillWait bool) (rests bool) {
	switch c := r.Core; {
	case c.isDrainedLocked() || c.IsStopping():
		return false
	case c.phase == Looping:
		c.marks.set(loopWaits, loopWillWait)
	default:
		c.queued = false
	}
	return true
}

// Begin follows a successful Start. next is Running or Looping.
func (r Runner) Begin(next Phase) {
	c := r.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.phase = next
	c.marks.set(loopWaits|loopReturned, false) // those of an earlier incarnation's loop
	if m := c.Monitor; m != nil {
		m.Current = nil // the message on which an earlier incarnation has failed
	}
}

// EndLoop is the last call of a loop's goroutine. It passes the role of the runner to a worker.
func (r Runner) EndLoop() { r.Core.record(loopReturned) }

// Finish asks for a stop on behalf of the actor itself. A handler may ask for that only because its
// context has ended. After an interruption, that must not close the mailbox and so end the actor for good.
func (r Runner) Finish() {
	if c := r.Core; c.StopReason() != Interrupted {
		c.End(Finished)
	}
}

// Unwind begins the end of an incarnation: it cancels the context and stops the children. The mailbox
// stays open if a restart is to follow.
func (r Runner) Unwind(reason Reason, restarts bool) {
	c := r.Core
	c.Mu.Lock()
	c.phase, c.Reason = Unwinding, reason.Public()
	if !restarts {
		Intake{c}.CloseLocked()
		c.stop.CompareAndSwap(uint32(NoStop), uint32(reason))
	}
	cancelled := c.Kind.Typed.IncarnationLocked(c).endLocked()
	c.Mu.Unlock()
	cancelled.cancel()
	for _, child := range (Family{c}).children() {
		child.End(Requested)
	}
}

// HasTasks reports whether a task has begun and not ended.
func (r Runner) HasTasks() bool {
	c := r.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.tasks > 0
}

// PrepareRestart follows an incarnation's cleanup, and reports whether another may start. It withdraws an
// interruption, unless the cell was stopped or drained meanwhile, which has closed its mailbox.
func (r Runner) PrepareRestart() (mayRestart bool) {
	c := r.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.marks.set(holdsResources|hasUserTasks|parked, false)
	if !c.closed {
		c.stop.CompareAndSwap(uint32(Interrupted), uint32(NoStop))
	}
	return !c.IsStopping()
}

// BackOff begins the wait for a restart. If it has a delay, the caller must arrange for [Core.EndDelay].
func (r Runner) BackOff(hasDelay bool) {
	c := r.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.phase = BackingOff
	c.marks.set(delayElapsed, !hasDelay)
}

// RestartLocked ends that wait. The caller installs the new incarnation under the same lock, so that a
// stop cancels the context of the right one.
func (r Runner) RestartLocked() { r.Core.phase = Starting }

// EndLocked enters the phase Ended. The caller empties the mailbox under the same lock, so that no
// message is added behind its back. When it has passed those messages on, it calls [Family.Leave].
func (r Runner) EndLocked() { r.Core.phase = Ended }
