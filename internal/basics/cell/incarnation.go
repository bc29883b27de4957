package cell

import (
	"context"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// An Incarnation is the context of a cell from one run of Start to the next, or to its end. An actor.Ctx
// has nothing else. Its methods are safe for concurrent use, unless they say otherwise.
type Incarnation struct {
	Core *Core
	// scope is nil until the context is waited on or has ended, because most actors never need one. The
	// core's mutex guards it.
	scope *Scope
}

// A Scope is the standard library's context behind an [Incarnation]. A derived context finds it through
// Value, and so needs no goroutine to follow its parent.
type Scope struct {
	ctx context.Context
	end context.CancelFunc
	// values is a *context.Context with what interceptors have attached to the current message, or nil. Every
	// package that names an actor.Ctx would compile an atomic.Pointer again.
	values atomic.Value
}

func (s *Scope) attached() *context.Context {
	values, _ := s.values.Load().(*context.Context)
	return values
}

func newScope() *Scope {
	ctx, cancel := context.WithCancel(context.Background())
	return &Scope{ctx: ctx, end: cancel}
}

// cancel ends the context. s may be nil. The caller must not hold the core's mutex, because a derived
// context that ends calls the incarnation's methods.
func (s *Scope) cancel() {
	if s != nil {
		s.end()
	}
}

// endLocked ends the context, or returns the scope with which the caller must do that after unlocking.
func (in *Incarnation) endLocked() *Scope {
	switch ended := in.Core.Runtime().ended; in.scope {
	case nil, ended:
		in.scope = ended
		return nil
	default:
		return in.scope
	}
}

// needScope returns the scope, and creates it on first use.
func (in *Incarnation) needScope() *Scope {
	in.Core.Mu.Lock()
	defer in.Core.Mu.Unlock()
	if in.scope == nil {
		in.scope = newScope()
	}
	return in.scope
}

// Done is that of a context.Context.
func (in *Incarnation) Done() <-chan struct{} { return in.needScope().ctx.Done() }

// Err is that of a context.Context.
func (in *Incarnation) Err() error {
	in.Core.Mu.Lock()
	defer in.Core.Mu.Unlock()
	if in.scope == nil {
		return nil
	}
	return in.scope.ctx.Err()
}

// Value is that of a context.Context. It has the cell, and the values of the current message.
func (in *Incarnation) Value(key any) any {
	if _, wantsCell := key.(extension.CellKey); wantsCell {
		return in.Core.Handle
	}
	s := in.needScope()
	if values := s.attached(); values != nil {
		if v := (*values).Value(key); v != nil {
			return v
		}
	}
	return s.ctx.Value(key)
}

// Stopping returns the reason for which the incarnation ends, as its user sees it. Only the runner may call it.
func (in *Incarnation) Stopping() Reason {
	if in.Core.phase == Unwinding {
		return in.Core.Reason
	}
	return in.Core.StopReason().Public()
}

// Attach makes values visible in the context, until Detach is called on the result. It returns nil for an
// incarnation that has the runtime's shared scope, where other actors would see them.
func (in *Incarnation) Attach(values context.Context) *Scope {
	s := in.needScope()
	if s == in.Core.Runtime().ended {
		return nil
	}
	s.values.Store(new(values))
	return s
}

// Detach removes and returns the values of [Incarnation.Attach].
func (s *Scope) Detach() *context.Context {
	return s.values.Swap((*context.Context)(nil)).(*context.Context)
}

// Values returns the attached values, or nil. It takes no lock unless the system has observers.
func (in *Incarnation) Values() context.Context {
	if in.Core.Runtime().Observers.Load() == 0 {
		return nil
	}
	in.Core.Mu.Lock()
	defer in.Core.Mu.Unlock()
	if in.scope != nil {
		if values := in.scope.attached(); values != nil {
			return *values
		}
	}
	return nil
}

// MessageContext returns a context that ends with the incarnation, and keeps the values that are attached
// now. If there are none, it returns own, which is the incarnation's actor.Ctx.
func (in *Incarnation) MessageContext(own context.Context) context.Context {
	if values := in.Values(); values != nil {
		return &messageContext{in.needScope().ctx, values, in.Core.Handle}
	}
	return own
}

type messageContext struct {
	context.Context
	values context.Context
	cell   any
}

func (c *messageContext) Value(key any) any {
	if key == (extension.CellKey{}) {
		return c.cell
	}
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// A drainContext is the result of UntilDrain for one incarnation. It is kept with the cell's relatives,
// so that an actor which never asks for it is no larger.
type drainContext struct {
	of     *Scope // identifies the incarnation
	ctx    context.Context
	cancel context.CancelFunc
}

// UntilDrain returns a context that also ends when the cell begins to drain. own is the incarnation's
// actor.Ctx. Deriving or cancelling a context calls its methods, so both happen without the mutex.
func (in *Incarnation) UntilDrain(own context.Context) context.Context {
	ctx, cancel := context.WithCancel(own)
	fresh := &drainContext{ctx: ctx, cancel: cancel}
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
// A drain sets its flag before it calls CancelDrainContext. So either that call finds the stored
// context, or draining is true here.
func (in *Incarnation) keepDrainContext(fresh *drainContext) (kept *drainContext, draining bool) {
	c := in.Core
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if in.scope.ctx.Err() != nil { // An ended incarnation must not replace its successor's context.
		return fresh, true
	}
	r := c.links.relativesLocked()
	if r.drain == nil || r.drain.of != in.scope {
		r.drain, fresh.of = fresh, in.scope
	}
	return r.drain, c.draining || c.IsDraining()
}

// CancelDrainContext ends the context of [Incarnation.UntilDrain], if there is one.
func (c *Core) CancelDrainContext() {
	var d *drainContext
	c.Mu.Lock()
	if r := c.links.relatives; r != nil {
		d = r.drain
	}
	c.Mu.Unlock()
	if d != nil {
		d.cancel()
	}
}
