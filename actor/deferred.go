package actor

import "runtime/debug"

// A Deferred is a message whose acknowledgement was postponed by [Ctx.Defer]. Call exactly one of
// its methods, from the actor or one of its Background functions.
type Deferred[M any] struct {
	cell    *core
	m       M
	receipt Receipt
}

// Defer keeps the current message unacknowledged after its handler returns. It is extension API
// for packages that finish a message asynchronously. Call it once, and do not stash the message.
func (c *Ctx[M]) Defer() (Deferred[M], error) { return cellOf(c).deferCurrent() }

func (c *Cell[M]) deferCurrent() (Deferred[M], error) { //nolint:unused // called through controls
	s := c.at
	if s == nil || s.isStashed() {
		return Deferred[M]{}, ErrNoMessage
	}
	d := Deferred[M]{&c.core, s.m, s.with}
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
	d.cell.dropFailed(d.m, err)
	d.Handled()
}

func (c *core) dropFailed(m any, err error) { c.sys.drop(DeadLetter{c.path(), m, ReasonFailed}, err) }

// IsAsk reports whether the message has a Reply.
func (d Deferred[M]) IsAsk() bool { return !Track(d.m).IsZero() }

// Requeue gives the message to the next incarnation, ahead of the stash and the mailbox. The caller
// must end this one. A receipt that has a method Requeued() is notified.
func (d Deferred[M]) Requeue() { d.cell.requeue(d.m, d.receipt) }

// A requeued is a slot of any message type.
type requeued struct {
	m       any
	receipt Receipt
}

func (c *core) requeue(m any, receipt Receipt) {
	if r, ok := receipt.(interface{ Requeued() }); ok {
		r.Requeued()
	}
	if t := track(m); !t.IsZero() {
		t.to.requeue(t.ask)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	stored, _ := c.sys.requeued.Load(c)
	before, _ := stored.([]requeued)
	c.sys.requeued.Store(c, append(before, requeued{m, receipt}))
}

// stashRequeued runs when an incarnation's Background functions have returned.
func (c *Cell[M]) stashRequeued() {
	all, ok := c.sys.requeued.LoadAndDelete(&c.core)
	if !ok {
		return
	}
	var slots []slot[M]
	for _, r := range all.([]requeued) {
		m, _ := r.m.(M) // fails only for a nil interface, which is the zero M
		slots = append(slots, slot[M]{m, r.receipt})
	}
	o := c.owned()
	c.mu.Lock() // for Evict
	defer c.mu.Unlock()
	o.stash = append(slots, o.stash...)
}

// Background is [Ctx.Go] without a result message. An error or a panic fails the actor, after the
// messages that are in its mailbox by then. f must return soon after c is done. A handoff waits
// for f, so work without an end of its own should use the context of [Ctx.UntilDrain].
func (c *Ctx[M]) Background(f func() error) { c.base.core.background(f, c.EndBackground) }

func (c *core) background(f func() error, end func(error)) {
	c.beginBackground()
	go func() {
		var err error
		returned := false
		defer func() {
			if p := recover(); !returned {
				err = &panicked{p, debug.Stack()}
			}
			end(err)
		}()
		err = f()
		returned = true
	}()
}

// BeginBackground is [Ctx.Background] for work that runs on a goroutine of the caller's choice. It
// is extension API. Call it on the actor, and call [Ctx.EndBackground] once, soon after c is done
// at the latest.
func (c *Ctx[M]) BeginBackground() { c.base.core.beginBackground() }

func (c *core) beginBackground() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aside++
}

// EndBackground ends the work of [Ctx.BeginBackground], from any goroutine. An error fails the actor.
func (c *Ctx[M]) EndBackground(err error) { cellOf(c).endBackground(c, err) }

func (c *Cell[M]) endBackground(life *Ctx[M], err error) { //nolint:unused // called through controls
	if err != nil {
		c.post(&note[M]{life: life, err: err}, 1)
		return
	}
	c.mu.Lock()
	c.aside--
	c.mu.Unlock()
	c.poke()
}
