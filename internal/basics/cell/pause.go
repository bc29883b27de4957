package cell

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// A Gate pauses cells while their node may have lost its ownership of them. A paused cell does not
// start, handle messages or fire timers, but it accepts messages and can be stopped.
//
// The cells ask the gate before each batch of messages, instead of being told by it. So it also takes
// effect at once when a frozen process wakes up. The first cell that finds it shut starts one goroutine,
// which waits for it to open and then resumes all cells.
type Gate struct {
	isShut func() bool // must be fast; nil if the gate is never shut
	await  func() bool // blocks until it opens, and returns false if it never will; it may be nil
	// isAwaited means that this goroutine exists. A cell may be parked only while it is set, because
	// nothing else would resume the cell.
	isAwaited atomic.Bool
}

// NewGate returns a gate with the functions Shut and Gate of actor.Config, which may be nil.
func NewGate(isShut, await func() bool) *Gate { return &Gate{isShut: isShut, await: await} }

// holds reports whether the gate's cells must pause. g may be nil.
func (g *Gate) holds(r *Runtime) bool {
	if g == nil || g.isShut == nil || !g.isAwaited.Load() && !g.isShut() {
		return false
	}
	if isFirst := g.isAwaited.CompareAndSwap(false, true); isFirst {
		go g.resumeWhenOpen(r)
	}
	return true
}

// isKnownShut is holds without asking the gate. g may be nil.
func (g *Gate) isKnownShut() bool { return g != nil && g.isAwaited.Load() }

// resumeWhenOpen is the goroutine of a shut gate. If the system's gate never opens, it holds all cells
// until they are stopped. Any other gate may get new cells later, which must ask it afresh.
func (g *Gate) resumeWhenOpen(r *Runtime) {
	opened := g.pass()
	if !opened && g == r.gate {
		return
	}
	g.isAwaited.Store(false)
	if opened || !g.isShut() {
		Pause{r.root}.resumeDescendants()
	}
}

// pass waits until the gate is open, and returns false if it never will be. g may be nil.
func (g *Gate) pass() bool { return g == nil || g.await == nil || g.await() }

// A Pause applies a cell's gates: that of its runtime, its own, and those of its ancestors.
type Pause struct{ Core *Core }

// Holds reports whether the cell must not run the user's code now.
func (p Pause) Holds() bool { return p.shutGate() != nil }

// shutGate returns a gate that holds the cell, or nil.
func (p Pause) shutGate() *Gate {
	r := p.Core.Runtime()
	if r.gate.holds(r) {
		return r.gate
	}
	for c := p.Core; c.links.parent != nil; c = c.links.parent {
		if g := c.Kind.Gate; g != nil && g.holds(r) {
			return g
		}
	}
	return nil
}

// isKnown reports whether a cell has found one of this cell's gates shut, and that has not opened since.
func (p Pause) isKnown() bool {
	isKnown := p.Core.Runtime().gate.isKnownShut()
	for c := p.Core; !isKnown && c.links.parent != nil; c = c.links.parent {
		isKnown = c.Kind.Gate.isKnownShut()
	}
	return isKnown
}

// Pass waits at each of the cell's gates, and returns false if one of them will never open. It does
// not notice a stop of the cell.
func (p Pause) Pass() bool {
	passed := p.Core.Runtime().gate.pass()
	for c := p.Core; passed && c.links.parent != nil; c = c.links.parent {
		g := c.Kind.Gate
		passed = g.pass()
	}
	return passed
}

// AwaitSystem blocks while the runtime's gate is shut, unless the cell is asked to stop.
func (p Pause) AwaitSystem() {
	const pollEvery = 20 * time.Millisecond
	for r := p.Core.Runtime(); !p.Core.IsStopping() && r.gate.holds(r); {
		time.Sleep(pollEvery)
	}
}

// park gives up a worker's role as the runner if the cell is paused, and reports whether it has. A
// further message enqueues the cell again, and it is parked again. A stopping cell is not parked, because
// its cleanup must run.
func (p Pause) park() (isParked bool) {
	g := p.shutGate()
	if g == nil {
		return false
	}
	c := p.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	wouldAct := c.phase == Starting || c.phase == Running || c.phase == BackingOff
	if !wouldAct || c.IsStopping() || !g.isAwaited.Load() {
		return false
	}
	c.queued = false
	c.marks.set(parked, true)
	return true
}

// ParkLoop is park for the goroutine of a loop. If wasHeld is true, the loop must look at its state again
// before it takes a message. If mustWait is true as well, it must first wait to be woken, which happens at
// the end of the pause and at a stop.
func (p Pause) ParkLoop() (wasHeld, mustWait bool) {
	g := p.shutGate()
	if g == nil {
		return false, false
	}
	c := p.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	mustWait = !c.IsStopping() && g.isAwaited.Load()
	c.marks.set(loopWaits|parked, mustWait)
	return true, mustWait
}

// resumeDescendants has all cells below this one run if they have something to do.
func (p Pause) resumeDescendants() {
	for _, child := range Family(p).children() {
		child.Mu.Lock()
		child.marks.set(parked, false)
		child.Mu.Unlock()
		child.poke()
		Pause{child}.resumeDescendants()
	}
}

// MarkOpen records that the incarnation holds a resource, such as a connection, which a pause does not
// stop. An [Interruption] then ends it even if it is idle.
func (p Pause) MarkOpen() {
	c := p.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.marks.set(holdsResources, true)
}

// inspect reports whether the cell has work that a pause does not stop, whether it is parked, and
// whether its loop's function is running.
func (p Pause) inspect() (hasWork, isParked, runsLoop bool) {
	c := p.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	runsTasks := c.marks.has(hasUserTasks) && c.tasks > 0
	hasWork = c.marks.has(holdsResources) || runsTasks || Family(p).hasChildrenLocked()
	return hasWork, c.marks.has(parked), c.phase == Looping && !c.marks.has(loopWaits)
}

// An Interruption ends the work of a paused system's managed cells.
//
// A pause keeps an actor from taking messages, but not from running what it has begun. That is not
// enough once another node may take the actor over. So each managed cell that could still have an
// effect ends its incarnation as if it were stopped, keeps its mailbox, and starts again if the pause
// ends. The other cells keep their state, because most pauses do end.
type Interruption struct {
	busy []*Core // the cells that were running the user's code at the last look
}

// Interrupt looks at all top-level managed cells for the first time. Their children end with them.
func (r *Runtime) Interrupt() *Interruption {
	in := &Interruption{busy: slices.DeleteFunc(Family{r.root}.children(), func(c *Core) bool { return c.Monitor == nil })}
	in.look(false)
	return in
}

// LookAgain interrupts the cells whose code is still running. Call it at intervals while the pause lasts.
func (in *Interruption) LookAgain() { in.look(true) }

// look interrupts the cells that have tasks, children or open resources.
//
// Most handlers return within microseconds, so running code is interrupted only if it is overdue, which
// means that it was running at the last look too. Code that waits for a reply has no effect meanwhile, and
// a failed ask calls [Pause.AwaitSystem] to keep it so.
func (in *Interruption) look(isOverdue bool) {
	in.busy = slices.DeleteFunc(in.busy, func(c *Core) bool {
		hasWork, isParked, runsLoop := Pause{c}.inspect()
		message, _, isWorking := c.Working()
		isBusy := !isParked && (isWorking || runsLoop)
		isAsking, _ := c.Asking()
		mayHaveEffects := isBusy && !isAsking && !isFenced(message)
		if hasWork || isOverdue && mayHaveEffects {
			c.End(Interrupted)
			return true
		}
		return !isBusy
	})
}

// A fencedLabel is the label of a message that can say that its only effects are writes to the store.
// Such a handler needs no interruption, because the store refuses the writes of a former owner.
type fencedLabel interface{ IsFenced() bool }

func isFenced(label fmt.Stringer) bool {
	l, ok := label.(fencedLabel)
	return ok && l.IsFenced()
}
