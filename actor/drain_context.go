package actor

import "context"

// UntilDrain returns a context that ends when the actor is asked to finish its queued work, as at
// the start of a handoff, or else when c ends. It has the values of c. UntilDrain is safe for
// concurrent use.
//
// A drain waits for the functions of [Ctx.Go] and [Ctx.Background] before it cancels c. Use this
// context for work that would not end by itself, such as reading a subscription. When it ends, a
// Background function should return nil, because an error fails the actor.
//
// Only sharded entities, singletons and other managed cells drain. For any other actor, including an
// entity's child, the context ends with c. A singleton with a Stop message gets that message instead,
// and drains only if its time runs short.
func (c *Ctx[M]) UntilDrain() context.Context { return c.base.untilDrain(c) }

// A drainContext is the result of UntilDrain for one incarnation. It is kept in the cell's kin, so
// that an actor which never asks for it is no larger.
type drainContext struct {
	of     *incarnation
	ctx    context.Context
	cancel context.CancelFunc
}

// untilDrain returns the incarnation's drain context; life is its Ctx. Deriving or cancelling a
// context calls life's methods, which take the cell's mutex, so both happen without that mutex.
func (in *incarnation) untilDrain(life context.Context) context.Context {
	ctx, cancel := context.WithCancel(life)
	fresh := &drainContext{in, ctx, cancel}
	kept, draining := in.keepDrainContext(fresh)
	if kept != fresh {
		cancel()
	}
	if draining {
		kept.cancel()
	}
	return kept.ctx
}

// keepDrainContext stores fresh unless the incarnation has a drain context, and returns the one to use.
// Deriving fresh has created the incarnation's scope.
//
// A drain sets its flag before it calls cancelDrainContext. So either that call finds the stored
// context, or draining is true here.
func (in *incarnation) keepDrainContext(fresh *drainContext) (kept *drainContext, draining bool) {
	c := in.core
	c.mu.Lock()
	defer c.mu.Unlock()
	if in.scope.ctx.Err() != nil { // An ended incarnation must not replace its successor's context.
		return fresh, true
	}
	k := c.family()
	if k.drain == nil || k.drain.of != in {
		k.drain = fresh
	}
	return k.drain, c.draining || in.cell().isDraining()
}

// cancelDrainContext ends the context of UntilDrain, if there is one. The caller must not hold mu.
func (c *core) cancelDrainContext() {
	var d *drainContext
	c.mu.Lock()
	if c.kin != nil {
		d = c.kin.drain
	}
	c.mu.Unlock()
	if d != nil {
		d.cancel()
	}
}
