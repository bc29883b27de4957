package actor

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// StopReason says why an incarnation ends.
type StopReason uint8

// The reasons.
const (
	Running    StopReason = iota // it does not end
	Finished                     // Ctx.Stop, or a Loop's function returned nil
	Failed                       // a failure; a restart may follow
	Requested                    // from outside: the parent's end, Cell.Stop, Cell.Drain, System.Stop
	Passivated                   // idle: Cell.Passivate
)

// String names the reason.
func (r StopReason) String() string {
	names := [...]string{"running", "finished", "failed", "requested", "passivated"}
	if int(r) < len(names) {
		return names[r]
	}
	return "unknown"
}

// Ctx is an actor's context, one per incarnation. As a context.Context it is done when the actor is
// asked to stop or fails; those four methods are safe for concurrent use. Call the others only from
// Start, handlers and cleanup functions.
type Ctx[M any] struct{ base incarnation }

// cellOf returns c's cell behind an interface. A field of type *Cell[M] would make every package that
// names a Ctx compile the cell, and an interface field would enlarge every actor.
func cellOf[M any](c *Ctx[M]) controls[M] {
	cell := c.base.core.impl
	return cell.converter().(converter[M])(cell)
}

// A converter is the assertion of a cell to controls[M]. Written out, that would search the runtime's
// tables at each call.
type converter[M any] func(runner) controls[M]

func (c *Cell[M]) converter() any { return c.kind.convert }

func (*root) converter() any { return nil }

// controls is the part of a [Cell] that its Ctx uses. The methods are documented there.
type controls[M any] interface {
	self() Ref[M]
	become(Behavior[M])
	startTimer(c *Ctx[M], t timerSpec, m M) error
	goAside(c *Ctx[M], f func(context.Context) M)
	endBackground(c *Ctx[M], err error)
}

// plainControls has the controls that do not depend on the message type.
type plainControls interface {
	logger() *slog.Logger
	addCleanup(func())
	cancelTimer(key string) bool
	cancelTimers()
	stash() error
	unstash()
	label(fmt.Stringer)
	isDraining() bool
	deferCurrent() (message any, _ extension.Receipt, _ error)
}

// Deadline is part of context.Context: an actor has none.
func (c *Ctx[M]) Deadline() (time.Time, bool) { return time.Time{}, false }

// Done is closed when the incarnation is to end. It is made on first use.
func (c *Ctx[M]) Done() <-chan struct{} { return c.base.done() }

// Err is context.Canceled once the incarnation is to end.
func (c *Ctx[M]) Err() error { return c.base.err() }

// Value is part of context.Context; it has the values of interceptors.
func (c *Ctx[M]) Value(key any) any { return c.base.value(key) }

// Name is the actor's name, or the entity's id.
func (c *Ctx[M]) Name() string { return c.base.core.name }

// Self is the ref by which others should know this actor: an entity's leads to wherever it lives.
func (c *Ctx[M]) Self() Ref[M] { return cellOf(c).self() }

func (c *Cell[M]) self() Ref[M] {
	if o := c.owner; o != nil && !o.self.IsZero() {
		return o.self
	}
	return c.ref()
}

// Home makes a Ctx a Host: what is spawned there is a child and ends with this incarnation.
func (c *Ctx[M]) Home() Home { return Home{c.base.core} }

// Log is the system's logger with the actor's path.
func (c *Ctx[M]) Log() *slog.Logger { return c.base.cell().logger() }

func (c *Cell[M]) logger() *slog.Logger {
	o := c.owned()
	if o.log == nil {
		o.log = c.sys.log.With("actor", c.path())
	}
	return o.log
}

// Become handles the following messages with b. In a Loop, and in Start, whose result counts, it has no effect.
func (c *Ctx[M]) Become(b Behavior[M]) { cellOf(c).become(b) }

func (c *Cell[M]) become(b Behavior[M]) { c.behavior = b } //nolint:unused // called through controls

// Stop ends the actor after this message (reason Finished). It takes no more messages from here on.
func (c *Ctx[M]) Stop() { c.base.core.finishItself() }

// Cleanup has f run when this incarnation ends, at the stop and before a restart, on the actor, last registered first. The context
// is done by then, but Tell works. A panic in f is logged, and the other functions still run.
//
// An entity with a cleanup function is restarted if its node may have been replaced: see troupe.Node.Paused.
func (c *Ctx[M]) Cleanup(f func()) {
	c.base.core.markOpen()
	c.base.cell().addCleanup(f)
}

func (c *Cell[M]) addCleanup(f func()) {
	o := c.owned()
	o.cleanups = append(o.cleanups, f)
}

// Stopping says why the incarnation ends: in cleanup functions, and in a Loop after ErrStopped. It
// is Running before.
func (c *Ctx[M]) Stopping() StopReason { return c.base.stopping() }

// owned gives the part of the cell that few actors need, made on first use.
func (c *Cell[M]) owned() *own[M] {
	if c.own == nil {
		c.mu.Lock() // for Evict
		c.own = new(own[M])
		c.mu.Unlock()
	}
	return c.own
}
