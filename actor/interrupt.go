package actor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A pause keeps an actor from taking messages, but not from running what it has begun. That is not
// enough once another node may take the actor over. So the node interrupts its managed cells that can
// still have an effect. Such a cell ends its incarnation as if it were stopped, keeps its mailbox,
// and starts again if the pause ends. The other cells keep their state, because the pause may well end.

// interrupted is the value of core.ending from an interruption until the incarnation has unwound.
// Users see it as Requested. Unlike the other reasons, it leaves the mailbox open.
const interrupted StopReason = 255

func (r StopReason) public() StopReason {
	if r == interrupted {
		return Requested
	}
	return r
}

// activity records what a cell may be doing besides waiting for messages. The cell's mutex guards it.
type activity struct {
	isOpen   bool // this incarnation holds something that a cleanup function of the user ends
	hasTasks bool // this incarnation has called Go or Background
	isParked bool // a pause has stopped the cell between two messages
}

// A managedCell is the part of a [Cell] that an interruption uses.
type managedCell interface {
	Working() (message fmt.Stringer, since time.Time, ok bool)
	Asking() (waiting bool, token uint32)
	runsLoop() bool
}

// An interruption ends the work of a paused system's managed cells.
type interruption struct {
	busy []*core // they were running the user's code at the last look
}

// interrupt looks at all managed cells for the first time.
func (s *System) interrupt() *interruption {
	cells := slices.DeleteFunc(s.root.children(), func(c *core) bool { return c.impl.monitored() == nil })
	in := &interruption{busy: cells}
	in.look(false)
	return in
}

// look interrupts the cells that have background work, children or open resources.
//
// Most handlers return within microseconds, so running code is interrupted only if it is overdue, which
// means that it was running at the last look too. Code that waits for a reply has no effect meanwhile, and
// [awaitResume] keeps it so.
func (in *interruption) look(isOverdue bool) {
	in.busy = slices.DeleteFunc(in.busy, func(c *core) bool {
		cell := c.impl.(managedCell)
		hasWork, isParked := c.inspect()
		message, _, isWorking := cell.Working()
		isBusy := !isParked && (isWorking || cell.runsLoop())
		isAsking, _ := cell.Asking()
		mayHaveEffects := isBusy && !isAsking && !isFenced(message)
		if hasWork || isOverdue && mayHaveEffects {
			c.impl.end(interrupted)
			return true
		}
		return !isBusy
	})
}

// isFenced reports whether the label of a message says that its only effects are writes to the store.
func isFenced(label fmt.Stringer) bool {
	l, ok := label.(interface{ IsFenced() bool })
	return ok && l.IsFenced()
}

// runsLoop reports whether the function of a Loop is running, and does not wait for a message.
func (c *Cell[M]) runsLoop() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == looping && !c.own.loop.waiting
}

// awaitResume keeps the code of a managed cell from going on after a failed ask while its system is paused.
// It returns early if the cell is to stop. ctx is that of the ask.
func awaitResume(ctx context.Context) {
	const pollEvery = 20 * time.Millisecond
	c := extension.CurrentCell(ctx).(runner).base()
	for c.stopReason() == Running && c.sys.hold.holds(c.sys) {
		time.Sleep(pollEvery)
	}
}

func (c *core) base() *core { return c }

// inspect reports whether a cell has work that a pause does not stop, and whether it is parked.
func (c *core) inspect() (hasWork, isParked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	runsTasks := c.activity.hasTasks && c.aside > 0
	return c.activity.isOpen || runsTasks || !c.alone(), c.activity.isParked
}

// finishItself stops a cell at its own request. A handler may make that request because its context has ended. After an
// interruption, that must not count as the end of the entity's work.
func (c *core) finishItself() {
	if c.stopReason() != interrupted {
		c.impl.end(Finished)
	}
}

// markOpen makes an interruption end this incarnation.
func (c *core) markOpen() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activity.isOpen = true
}

// beginTask is beginBackground for a function of the user.
func (c *core) beginTask() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aside++
	c.activity.hasTasks = true
}

func (c *core) unpark() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activity.isParked = false
}

// prepareRestart runs after an incarnation has unwound, and reports whether another may follow. A
// cell that was stopped or drained during its interruption has a closed mailbox, and ends.
func (c *core) prepareRestart() (mayRestart bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activity = activity{}
	if !c.closed {
		c.ending.CompareAndSwap(uint32(interrupted), uint32(Running))
	}
	return c.stopReason() == Running
}
