package timing

import "time"

// catchUpFor is how late a timer may fire on a node that has been running, and how long such a node
// needs to read the messages that have queued up.
const catchUpFor = 100 * time.Millisecond

// Missed reports whether a timer is so late that its node cannot have been running when it was due.
func Missed(timer, now time.Time) bool { return !timer.IsZero() && now.Sub(timer) > catchUpFor }

// A CatchUp postpones a judgment after a stall, so that a node first reads the messages that have
// queued up. It does so only once for each judgment, because stalls must not postpone one for ever.
// The zero value postpones nothing.
type CatchUp struct{ until time.Time }

// Notice begins the wait if the node has missed its timer.
func (c *CatchUp) Notice(timer, now time.Time) {
	if c.until.IsZero() && Missed(timer, now) {
		c.until = now.Add(catchUpFor)
	}
}

// Postpone returns when a judgment is made that is due at the given time. Zero stays zero.
func (c *CatchUp) Postpone(due time.Time) time.Time {
	if due.IsZero() {
		return due
	}
	return Later(due, c.until)
}

// Pass ends a wait that is over. Call it after the chance to judge.
func (c *CatchUp) Pass(now time.Time) {
	if Due(c.until, now) {
		c.until = time.Time{}
	}
}
