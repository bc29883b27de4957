package actor

import (
	"fmt"
	"time"
)

// After delivers m to the actor once, after d. The timer ends with the incarnation. It returns
// ErrBadDuration, or ErrStopped if the actor is stopping.
func (c *Ctx[M]) After(d time.Duration, m M) error {
	return cellOf(c).startTimer(c, timerSpec{delay: d}, m)
}

// Schedule is After with a name: it replaces the timer or ticker with that key, whose message is not delivered any more even if it
// is already in the mailbox.
func (c *Ctx[M]) Schedule(key string, d time.Duration, m M) error {
	return cellOf(c).startTimer(c, timerSpec{delay: d, key: key, keyed: true}, m)
}

// Every delivers m at a positive interval d until the key is cancelled or replaced, or the
// incarnation ends. At most one tick is queued, so a slow actor skips ticks.
func (c *Ctx[M]) Every(key string, d time.Duration, m M) error {
	return cellOf(c).startTimer(c, timerSpec{delay: d, key: key, keyed: true, repeats: true}, m)
}

// Cancel ends the timer or ticker with that key; its message is not delivered any more even if it
// is already in the mailbox. It reports whether there was one.
func (c *Ctx[M]) Cancel(key string) bool { return c.base.cell().cancelTimer(key) }

func (c *Cell[M]) cancelTimer(key string) bool {
	o := c.own
	if o == nil {
		return false
	}
	n := o.notes.keyed(key)
	if n == nil {
		return false
	}
	c.undo(n)
	return true
}

// CancelAll is [Ctx.Cancel] for every timer and ticker that has a key.
func (c *Ctx[M]) CancelAll() { c.base.cell().cancelTimers() }

func (c *Cell[M]) cancelTimers() {
	if c.own == nil {
		return
	}
	for n := c.own.notes.last; n != nil; {
		before := n.before
		if n.keyed {
			c.undo(n)
		}
		n = before
	}
}

// reportTimers tells the door of a managed cell which named timers end with its passivation.
func (c *Cell[M]) reportTimers(reason StopReason) {
	if reason != Passivated || c.owner == nil {
		return
	}
	door, listens := c.owner.self.door.(interface{ TimerLost(name string) })
	for n := c.own.notes.last; n != nil && listens; n = n.before {
		if n.keyed {
			door.TimerLost(n.key)
		}
	}
}

// A timerSpec describes a timer or a ticker.
type timerSpec struct {
	delay          time.Duration
	key            string
	keyed, repeats bool
}

func (c *Cell[M]) startTimer(life *Ctx[M], t timerSpec, m M) error { //nolint:unused // called through controls
	switch {
	case t.delay == 0 && t.repeats:
		return fmt.Errorf("every 0s: %w", ErrBadDuration)
	case t.delay < 0:
		return fmt.Errorf("timer of %v: %w", t.delay, ErrBadDuration)
	case c.phase >= unwinding:
		return &refusal{to: &c.core, err: ErrStopped}
	}
	n := &note[M]{life: life, msg: m, key: t.key, keyed: t.keyed}
	if t.keyed {
		c.cancelTimer(t.key)
	}
	if t.repeats {
		n.period, n.due = t.delay, c.sys.now()+t.delay
	}
	c.arm(n, t.delay, func() {
		if c := n.life.base.core.impl.(*Cell[M]); c.pass() { // capturing c would enlarge each timer
			c.post(n, 0)
		}
	})
	return nil
}

// arm starts the timer of a note; fire runs on a goroutine of its own.
func (c *Cell[M]) arm(n *note[M], d time.Duration, fire func()) {
	n.timer = time.AfterFunc(d, fire)
	c.owned().notes.add(n)
}

// again starts a ticker's timer for the next beat after now.
func (n *note[M]) again(now time.Duration) {
	wait := n.period - (now-n.due)%n.period
	n.due = now + wait
	n.timer.Reset(wait)
}
