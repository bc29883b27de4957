package actor

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// After delivers m to the actor once, after d. The timer ends with the incarnation. It returns
// ErrBadDuration, or ErrStopped if the actor is stopping.
func (c *Ctx[M]) After(d time.Duration, m M) error {
	return controlsOf(c).startTimer(c, timerSpec{delay: d}, m)
}

// Schedule is After with a name: it replaces the timer or ticker with that key, whose message is not delivered any more even if it
// is already in the mailbox.
func (c *Ctx[M]) Schedule(key string, d time.Duration, m M) error {
	return controlsOf(c).startTimer(c, timerSpec{delay: d, key: key, keyed: true}, m)
}

// Every delivers m at a positive interval d until the key is cancelled or replaced, or the
// incarnation ends. At most one tick is queued, so a slow actor skips ticks.
func (c *Ctx[M]) Every(key string, d time.Duration, m M) error {
	return controlsOf(c).startTimer(c, timerSpec{delay: d, key: key, keyed: true, repeats: true}, m)
}

// Cancel ends the timer or ticker with that key; its message is not delivered any more even if it
// is already in the mailbox. It reports whether there was one.
func (c *Ctx[M]) Cancel(key string) bool { return plainControlsOf(&c.base).cancelTimer(key) }

func (c *Cell[M]) cancelTimer(key string) bool {
	if c.extras == nil {
		return false
	}
	timer := c.extras.awaited.find(key)
	if timer != nil {
		c.extras.awaited.cancel(timer)
	}
	return timer != nil
}

// CancelAll is [Ctx.Cancel] for every timer and ticker that has a key.
func (c *Ctx[M]) CancelAll() { plainControlsOf(&c.base).cancelTimers() }

func (c *Cell[M]) cancelTimers() {
	if c.extras == nil {
		return
	}
	for own := c.extras.awaited.newest; own != nil; {
		older := own.older
		if own.isKeyed {
			c.extras.awaited.cancel(own)
		}
		own = older
	}
}

// A timerSpec describes a timer or a ticker.
type timerSpec struct {
	delay          time.Duration
	key            string
	keyed, repeats bool
}

// check returns why a cell cannot start the timer, or nil.
func (t timerSpec) check(c *cell.Core) error {
	switch {
	case t.delay == 0 && t.repeats:
		return fmt.Errorf("every 0s: %w", ErrBadDuration)
	case t.delay < 0:
		return fmt.Errorf("timer of %v: %w", t.delay, ErrBadDuration)
	case c.Phase() >= cell.Unwinding: // The incarnation's timers have been cancelled already.
		return &refusal{to: c, err: ErrStopped}
	}
	return nil
}

func (c *Cell[M]) startTimer(of *Ctx[M], t timerSpec, m M) error { //nolint:unused // called through controls
	if err := t.check(&c.core); err != nil {
		return err
	}
	tick := &selfMessage[M]{of: of, msg: m, key: t.key, isKeyed: t.keyed}
	if t.keyed {
		c.cancelTimer(t.key)
	}
	if t.repeats {
		tick.period, tick.due = t.delay, c.core.Runtime().Now()+t.delay
	}
	tick.timer = time.AfterFunc(t.delay, func() {
		core := tick.of.base.Core // Capturing c would enlarge each timer.
		if passed := (cell.Pause{Core: core}).Pass(); passed {
			core.Handle.(*Cell[M]).post(tick, 0)
		}
	})
	c.needExtras().awaited.add(tick)
	return nil
}
