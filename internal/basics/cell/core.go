package cell

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/scheduler"
)

// A Core is the state of a cell that does not depend on its message type. Any goroutine may call its
// methods. [Runner], [Intake], [Family] and [Pause] group its further operations.
//
// The order of the fields matters. Senders write the first ones for each message, and the runner
// writes the last ones. More than a cache line of rarely used fields lies between them, because two
// processors would otherwise take one line from each other all the time.
type Core struct {
	Kind   *Kind
	Handle any // the *actor.Cell[M] that contains this core; nil for the root

	// Mu guards the following fields, up to marks. The runner may read phase without it.
	Mu sync.Mutex
	// Waiting counts the messages in the mailbox that its limit applies to. The typed part raises it
	// for each such message, and [Intake.TakenLocked] lowers it.
	Waiting  int32
	tasks    int32 // that have begun and not ended
	phase    Phase
	queued   bool // a goroutine has claimed the role of the runner
	closed   bool // the mailbox accepts no more messages from senders
	crowded  bool // senders wait for room; it is true exactly while relatives.line is not empty
	draining bool // the cell stops when its mailbox is empty and its tasks have ended; it implies closed
	marks    marks

	isNewChild bool // an actor has spawned it, and it has never been enqueued; the runner owns this
	isNamed    bool // the parent's table of names has it; the parent's mutex guards this

	task    scheduler.Task
	Name    string // does not change after Family.Join
	links   links
	Monitor *Monitor // nil unless the cell is managed; does not change after Family.Join

	stop atomic.Uint32 // the Reason of a requested stop; it is written under Mu, and read for each message

	Reason Reason // why the incarnation ends, from the phase Unwinding on; never Interrupted; the runner owns it
	Turn
}

// A Turn has the state of the runner at its current message. It is embedded in the [Core].
type Turn struct {
	InUser         bool // the user's code is running, so a deferred call that finds this set follows a panic
	HasJustFetched bool // nothing has run or waited since a managed cell has taken messages; see [Runner.FetchTime]
}

// A Phase is where a cell is in its life. The package comment has the transitions.
type Phase uint8

// The phases. Code compares them by this order.
const (
	Starting   Phase = iota // Start is about to run, or is running
	Running                 // workers give the messages to the behavior
	Looping                 // the function of an actor.Loop reads the messages, on its own goroutine
	Unwinding               // the cell waits for its children and tasks, and then runs its cleanup functions
	BackingOff              // it waits for the delay before a restart
	Ended                   // it handles nothing more, and is passing on its unprocessed messages
	Announced               // its watchers have been notified
)

// A Reason says why a cell is asked to stop.
type Reason uint8

// The reasons. Package actor publishes all but the last as its StopReason.
const (
	NoStop     Reason = iota // no stop is requested
	Finished                 // the actor has stopped itself
	Failed                   // its code has returned an error or has panicked
	Requested                // its parent, its routing package or its system has stopped it
	Passivated               // it was idle

	// Interrupted ends only the incarnation, and leaves the mailbox open; see [Interruption].
	Interrupted Reason = 255
)

// Public returns the reason that the user's code sees.
func (r Reason) Public() Reason {
	if r == Interrupted {
		return Requested
	}
	return r
}

// marks is a set of rarely used flags. They share a byte, because a larger core would move every
// actor into the allocator's next size class.
type marks uint8

const (
	holdsResources marks = 1 << iota // the incarnation has something that a cleanup function of the user ends
	hasUserTasks                     // the incarnation has begun a task that runs the user's code
	parked                           // a pause has stopped the cell between two messages
	loopWaits                        // the loop's goroutine is blocked, or about to block, until it is woken
	loopReturned                     // the loop's function has returned
	delayElapsed                     // the delay before a restart is over
)

func (m marks) has(one marks) bool { return m&one != 0 }

func (m *marks) set(some marks, on bool) {
	*m &^= some
	if on {
		*m |= some
	}
}

// Init prepares a new core in the phase Starting, and makes the caller its runner. Its parent does
// not know it until [Family.Join].
func (c *Core) Init(k *Kind, handle any, parent *Core, name string) {
	c.Kind, c.Handle, c.Name, c.queued = k, handle, name, true
	c.links.parent, c.task.Runner = parent, c
}

// Runtime returns what the cell shares with all others of its system.
func (c *Core) Runtime() *Runtime { return c.Kind.Runtime }

// Phase returns the current phase. The caller must be the runner, or hold the mutex.
func (c *Core) Phase() Phase { return c.phase }

// StopReason returns why the cell has been asked to stop, or NoStop. It may be called with or without the mutex.
func (c *Core) StopReason() Reason { return Reason(c.stop.Load()) }

// IsStopping reports whether StopReason is other than NoStop.
func (c *Core) IsStopping() bool { return c.stop.Load() != uint32(NoStop) }

// Run implements scheduler.Runner. A paused cell is parked instead of being run.
//
// A running cell asks its gates itself, after it has taken its messages. Asking reads the clock, so such
// a cell is parked only if one of the gates is already known to be shut.
func (c *Core) Run() (again bool) {
	mayBePaused := c.phase != Running || Pause{c}.isKnown()
	isParked := mayBePaused && Pause{c}.park()
	return !isParked && c.Kind.Typed.Run(c)
}

// Enqueue passes the role of the runner to a worker if ready is true, and otherwise does nothing.
func (c *Core) Enqueue(ready bool) {
	if ready {
		c.enqueue()
	}
}

// enqueue is apart from Enqueue so that the check above is inlined into each send.
func (c *Core) enqueue() {
	isNewChild := c.isNewChild
	if isNewChild {
		c.isNewChild = false
	}
	c.Runtime().scheduler.Ready(&c.task, isNewChild)
}

// ArrivedLocked follows the addition of a message to the mailbox. In a phase that handles no
// messages it does nothing, because the next incarnation looks into the mailbox anyway.
func (c *Core) ArrivedLocked() (ready bool) {
	if c.phase != Running {
		c.wakeLoopLocked()
		return false
	}
	ready = !c.queued
	c.queued = true
	return ready
}

// PostedLocked is ArrivedLocked for a message that the actor has arranged for itself. endedTasks is 1
// if the message is the result of a task, and otherwise 0. The end of a task matters in every phase.
func (c *Core) PostedLocked(endedTasks int32) (ready bool) {
	c.tasks -= endedTasks
	return c.ArrivedLocked() || c.claimLocked()
}

// wakeLoopLocked makes a waiting loop look at its mailbox and its stop reason again.
func (c *Core) wakeLoopLocked() {
	if c.phase == Looping && c.marks.has(loopWaits) {
		c.marks.set(loopWaits, false)
		c.Kind.Typed.WakeLoopLocked(c)
	}
}

// claimLocked claims the role of the runner, if that is free and the cell has something to do.
func (c *Core) claimLocked() (ready bool) {
	if c.queued || !c.hasWorkLocked() {
		return false
	}
	c.queued = true
	return true
}

// hasWorkLocked reports whether a worker would have something to do. No other goroutine is the runner,
// apart from that of a loop.
func (c *Core) hasWorkLocked() bool {
	switch c.phase {
	case Starting:
		return true
	case Running:
		return c.isDrainedLocked() || c.IsStopping() || c.Kind.Typed.HasMessagesLocked(c)
	case Looping:
		return c.marks.has(loopReturned)
	case Unwinding:
		return !Family{c}.hasChildrenLocked() && c.tasks == 0
	case BackingOff:
		return c.marks.has(delayElapsed) || c.IsStopping()
	default:
		return false
	}
}

// isDrainedLocked reports whether the cell must stop once its mailbox is empty.
func (c *Core) isDrainedLocked() bool { return c.draining && c.tasks == 0 }

// poke restores invariant 2 after something has happened for which the cell may have waited.
func (c *Core) poke() {
	c.Mu.Lock()
	c.wakeLoopLocked()
	ready := c.claimLocked()
	c.Mu.Unlock()
	c.Enqueue(ready)
}

// record sets a mark for which the current phase waits, and has the cell run.
func (c *Core) record(event marks) {
	c.Mu.Lock()
	c.marks.set(event, true)
	ready := c.claimLocked()
	c.Mu.Unlock()
	c.Enqueue(ready)
}

// EndDelay lets a cell in the phase BackingOff start again.
func (c *Core) EndDelay() { c.record(delayElapsed) }

// BeginTask counts a task, for which a drain and the end of the incarnation will wait. One that runs
// the user's code is also a reason for an [Interruption]. The task must end with EndTask or PostedLocked.
func (c *Core) BeginTask(runsUserCode bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.tasks++
	if runsUserCode {
		c.marks.set(hasUserTasks, true)
	}
}

// EndTask ends a task that has no result.
func (c *Core) EndTask() {
	c.Mu.Lock()
	c.tasks--
	c.Mu.Unlock()
	c.poke()
}

// End asks the cell to stop after its current message. It does not wait for that.
func (c *Core) End(reason Reason) {
	c.Mu.Lock()
	cancelled, ready := c.endLocked(reason)
	c.Mu.Unlock()
	cancelled.cancel()
	c.Enqueue(ready)
}

// Stop is End with the reason Requested.
func (c *Core) Stop() { c.End(Requested) }

// endLocked returns the scope that the caller must cancel after unlocking, which may be nil. The mailbox
// is closed even if an earlier reason stays, so that a stop during an interruption prevents the restart.
func (c *Core) endLocked(reason Reason) (_ *Scope, ready bool) {
	if reason != Interrupted {
		Intake{c}.CloseLocked()
	}
	if isFirst := c.stop.CompareAndSwap(uint32(NoStop), uint32(reason)); !isFirst {
		return nil, false
	}
	c.wakeLoopLocked()
	return c.Kind.Typed.IncarnationLocked(c).endLocked(), c.claimLocked()
}

// DrainLocked closes the mailbox, and has the cell stop when it has handled the messages in it and the
// results of its tasks. After unlocking, the caller must call [Core.CancelDrainContext].
func (c *Core) DrainLocked() (ready bool) {
	Intake{c}.CloseLocked()
	c.draining = true
	if m := c.Monitor; m != nil {
		m.Flags.Or(askstate.FlagDraining)
	}
	c.wakeLoopLocked()
	return c.claimLocked()
}

// IsIdleLocked reports whether the cell is open, waits for a message, and has no task. The runner's
// fields of the typed part may then be read until the mutex is released.
func (c *Core) IsIdleLocked() bool {
	waitsForMessage := c.phase == Running || c.phase == Looping && c.marks.has(loopWaits)
	return waitsForMessage && !c.queued && !c.closed && c.tasks == 0
}

// PassivateIf ends the cell if it is idle and allow returns true, and reports whether it has. allow
// runs under the mutex, so no message can arrive between the decision and the closing of the mailbox.
func (c *Core) PassivateIf(allow func() bool) bool {
	c.Mu.Lock()
	if !c.IsIdleLocked() || !allow() {
		c.Mu.Unlock()
		return false
	}
	cancelled, ready := c.endLocked(Passivated)
	c.Mu.Unlock()
	cancelled.cancel()
	c.Enqueue(ready)
	return true
}

// BorrowIf makes the caller the runner if the cell is idle and has a behavior, and allow returns true
// under the mutex. It reports whether it has. The caller gives the role up with [Runner.Release].
func (c *Core) BorrowIf(allow func() bool) bool {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.phase != Running || !c.IsIdleLocked() || !allow() {
		return false
	}
	c.queued = true
	return true
}
