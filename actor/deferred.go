package actor

import "runtime/debug"

// A Deferred is a message whose acknowledgement was postponed by [Ctx.Defer]. Call exactly one of
// its methods, from the actor or one of its Background functions.
type Deferred[M any] struct {
	cell    *Cell[M]
	m       M
	receipt Receipt
}

// Defer keeps the current message unacknowledged after its handler returns. It is extension API
// for packages that finish a message asynchronously. Call it once, and do not stash the message.
func (c *Ctx[M]) Defer() (Deferred[M], error) {
	s := c.cell.at
	if s == nil || s.isStashed() {
		return Deferred[M]{}, ErrNoMessage
	}
	d := Deferred[M]{c.cell, s.m, s.with}
	s.with = nil
	return d, nil
}

// Handled acknowledges the message.
func (d Deferred[M]) Handled() {
	if d.receipt != nil {
		d.receipt.Handled()
	}
}

// Fail makes the message a dead letter, fails its ask with err, and acknowledges it.
func (d Deferred[M]) Fail(err error) {
	d.cell.sys.drop(DeadLetter{d.cell.path(), d.m, ReasonFailed}, err)
	d.Handled()
}

// IsAsk reports whether the message has a Reply.
func (d Deferred[M]) IsAsk() bool { return !Track(d.m).IsZero() }

// Requeue gives the message to the next incarnation, ahead of the stash and the mailbox. The caller
// must end this one. A receipt that has a method Requeued() is notified.
func (d Deferred[M]) Requeue() {
	if r, ok := d.receipt.(interface{ Requeued() }); ok {
		r.Requeued()
	}
	c := d.cell
	c.mu.Lock()
	defer c.mu.Unlock()
	before, _ := c.sys.requeued.Load(c)
	slots, _ := before.([]slot[M])
	c.sys.requeued.Store(c, append(slots, slot[M]{d.m, d.receipt}))
}

// stashRequeued runs when an incarnation's Background functions have returned.
func (c *Cell[M]) stashRequeued() {
	if slots, ok := c.sys.requeued.LoadAndDelete(c); ok {
		c.owned().stash = append(slots.([]slot[M]), c.owned().stash...)
	}
}

// Background is [Ctx.Go] without a result message. An error or a panic fails the actor, after the
// messages that are in its mailbox by then. f must return soon after c is done.
func (c *Ctx[M]) Background(f func() error) {
	c.BeginBackground()
	go func() {
		var err error
		returned := false
		defer func() {
			if p := recover(); !returned {
				err = &panicked{p, debug.Stack()}
			}
			c.EndBackground(err)
		}()
		err = f()
		returned = true
	}()
}

// BeginBackground is [Ctx.Background] for work that runs on a goroutine of the caller's choice. It
// is extension API. Call it on the actor, and call [Ctx.EndBackground] once, soon after c is done
// at the latest.
func (c *Ctx[M]) BeginBackground() {
	c.cell.mu.Lock()
	c.cell.aside++
	c.cell.mu.Unlock()
}

// EndBackground ends the work of [Ctx.BeginBackground], from any goroutine. An error fails the actor.
func (c *Ctx[M]) EndBackground(err error) {
	cell := c.cell
	if err != nil {
		cell.post(&note[M]{life: c, err: err}, 1)
		return
	}
	cell.mu.Lock()
	cell.aside--
	cell.mu.Unlock()
	cell.poke()
}
