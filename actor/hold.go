package actor

import "sync/atomic"

// A pauseGate suspends actors while their node may have lost ownership. Paused actors do not start, handle messages or
// fire timers, but they accept messages and can be stopped. The gate is checked before each batch of messages, so it also
// takes effect after a process pause.
type pauseGate struct {
	shut func() bool
	gate func() bool
	on   atomic.Bool // cells are set aside, and somebody waits at the gate to have them run again
}

// holds tells whether nobody may act now who is held by h.
func (h *pauseGate) holds(s *System) bool {
	if h == nil || h.shut == nil || !h.on.Load() && !h.shut() {
		return false
	}
	if h.on.CompareAndSwap(false, true) {
		go h.outlast(s)
	}
	return true
}

// outlast has all that were set aside run again when the gate opens. If it never does they can only stop; behind a hold that is
// not the system's there may be new ones by then, who are not to be held.
func (h *pauseGate) outlast(s *System) {
	opened := h.pass()
	if !opened && h == &s.hold {
		return
	}
	h.on.Store(false)
	if opened || !h.shut() {
		s.root.resume()
	}
}

// pass waits at the gate, if there is one; false lets nothing through.
func (h *pauseGate) pass() bool { return h.gate == nil || h.gate() }

// heldBy gives what keeps c from acting now; nil if nothing does.
func (c *core) heldBy() *pauseGate {
	if h := &c.sys.hold; h.holds(c.sys) {
		return h
	}
	for ; c.parent != nil; c = c.parent {
		if h := c.impl.hold(); h.holds(c.sys) {
			return h
		}
	}
	return nil
}

// pass waits at all gates that are c's; false lets it do nothing more.
func (c *core) pass() bool {
	if !c.sys.hold.pass() {
		return false
	}
	for ; c.parent != nil; c = c.parent {
		if h := c.impl.hold(); h != nil && !h.pass() {
			return false
		}
	}
	return true
}

// resume runs all below c for which something is due.
func (c *core) resume() {
	for _, child := range c.children() {
		child.unpark()
		child.impl.poke()
		child.resume()
	}
}

// setAside is asked by a worker with the cell in its hands: true means that it must not run now. Whoever gives it more to
// do queues it again, to no avail; who stops it does so with success.
func (c *core) setAside() bool {
	h := c.heldBy()
	if h == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.phase.acts() || c.stopReason() != Running || !h.on.Load() {
		return false
	}
	c.queued = false
	c.activity.isParked = true
	return true
}

// acts tells whether a cell in this phase will run the user's code, other than to clean up.
func (p phase) acts() bool { return p == starting || p == running || p == backingOff }
