package cell

import "container/list"

// An Intake decides whether a cell's mailbox accepts a sender's message, and keeps the line of senders
// that wait for room. The messages themselves are in the typed part. All methods need the cell's mutex.
type Intake struct{ Core *Core }

// A Waiter is a sender in that line. Exactly one of its methods is called, unless it withdraws. They
// run under the cell's mutex, and must not block.
type Waiter interface {
	// AdmitLocked adds the sender's message to the mailbox, and wakes the sender. The message is already counted.
	AdmitLocked(*Core)
	// RefuseLocked wakes the sender, because the mailbox has been closed.
	RefuseLocked(*Core)
}

// IsClosedLocked reports whether the mailbox will never accept a sender's message again.
func (in Intake) IsClosedLocked() bool { return in.Core.closed }

// AcceptsLocked reports whether a sender may add a message now. It is false while others wait, even if
// there is room, so that nobody overtakes them.
func (in Intake) AcceptsLocked() bool {
	c := in.Core
	return !c.closed && !c.crowded && int(c.Waiting) < c.Kind.Mailbox
}

// WaitLocked adds a sender to the end of the line, and returns its place. The mailbox must be open.
func (in Intake) WaitLocked(w Waiter) *list.Element {
	in.Core.crowded = true
	return in.line().PushBack(w)
}

// WithdrawLocked removes a sender that is still in the line.
func (in Intake) WithdrawLocked(place *list.Element) {
	line := in.line()
	line.Remove(place)
	in.Core.crowded = line.Len() > 0
}

// TakenLocked records that the runner has taken n counted messages out of the mailbox.
func (in Intake) TakenLocked(n int32) {
	c := in.Core
	c.Waiting -= n
	if c.crowded {
		in.admitWaiters()
	}
}

// admitWaiters fills the mailbox from the line, but only once half of it is free. Each sender can then
// add many messages before it waits again, so one wake-up serves many messages.
func (in Intake) admitWaiters() {
	c, line := in.Core, in.line()
	limit := c.Kind.Mailbox
	if int(c.Waiting) > limit/2 {
		return
	}
	for line.Len() > 0 && int(c.Waiting) < limit {
		c.Waiting++
		line.Remove(line.Front()).(Waiter).AdmitLocked(c)
	}
	c.crowded = line.Len() > 0
}

// CloseLocked closes the mailbox for good, and refuses the senders that wait.
func (in Intake) CloseLocked() {
	c := in.Core
	c.closed = true
	if !c.crowded {
		return
	}
	c.crowded = false
	for line := in.line(); line.Len() > 0; {
		line.Remove(line.Front()).(Waiter).RefuseLocked(c)
	}
}

func (in Intake) line() *list.List { return &in.Core.links.relativesLocked().line }
