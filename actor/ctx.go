package actor

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// StopReason says why an incarnation ends.
type StopReason uint8

// The reasons.
const (
	Running    = StopReason(cell.NoStop)     // the incarnation is not ending
	Finished   = StopReason(cell.Finished)   // Ctx.Stop was called, or a Loop's function has returned nil
	Failed     = StopReason(cell.Failed)     // a handler or Start has failed; a restart may follow
	Requested  = StopReason(cell.Requested)  // its parent has ended, or Cell.Stop, Cell.Drain or System.Stop was called
	Passivated = StopReason(cell.Passivated) // Cell.Passivate has found it idle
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
type Ctx[M any] struct{ base cell.Incarnation }

// controls are the methods of a [Cell] that its Ctx calls, and that mention the message type. The
// methods of Ctx document them.
type controls[M any] interface {
	self() Ref[M]
	become(Behavior[M])
	startTimer(c *Ctx[M], t timerSpec, m M) error
	goTask(c *Ctx[M], f func(context.Context) M)
	endBackground(c *Ctx[M], err error)
}

// plainControls are the other methods that it calls.
type plainControls interface {
	logger() *slog.Logger
	addCleanup(func())
	cancelTimer(key string) bool
	cancelTimers()
	stash() error
	unstash()
	deferCurrent() (message any, _ extension.Receipt, _ error)
}

// controlsOf returns c's cell behind an interface. A field of type *Cell[M] would make every package that
// names a Ctx compile the cell, and an interface field would enlarge every actor.
func controlsOf[M any](c *Ctx[M]) controls[M] {
	core := c.base.Core
	return core.Kind.Controls.(converter[M])(core)
}

// A converter returns a core's typed part. An assertion to controls[M] would do the same, but would
// search the runtime's tables at each call.
type converter[M any] func(*cell.Core) controls[M]

func plainControlsOf(in *cell.Incarnation) plainControls { return in.Core.Handle.(plainControls) }

// Deadline is part of context.Context: an actor has none.
func (c *Ctx[M]) Deadline() (time.Time, bool) { return time.Time{}, false }

// Done is closed when the incarnation is to end. It is made on first use.
func (c *Ctx[M]) Done() <-chan struct{} { return c.base.Done() }

// Err is context.Canceled once the incarnation is to end.
func (c *Ctx[M]) Err() error { return c.base.Err() }

// Value is part of context.Context; it has the values of interceptors.
func (c *Ctx[M]) Value(key any) any { return c.base.Value(key) }

// Name is the actor's name, or the entity's id.
func (c *Ctx[M]) Name() string { return c.base.Core.Name }

// Self returns the ref that others should use for this actor. An entity's ref follows it to other nodes.
func (c *Ctx[M]) Self() Ref[M] { return controlsOf(c).self() }

func (c *Cell[M]) self() Ref[M] {
	if o := c.owner; o != nil && !o.self.IsZero() {
		return o.self
	}
	return Ref[M]{door: c}
}

// Home makes a Ctx a Host. An actor that is spawned there is a child, and ends with this incarnation.
func (c *Ctx[M]) Home() Home { return Home{c.base.Core} }

// Log is the system's logger with the actor's path.
func (c *Ctx[M]) Log() *slog.Logger { return plainControlsOf(&c.base).logger() }

func (c *Cell[M]) logger() *slog.Logger { return c.needExtras().logger(&c.core) }

// Become handles the following messages with b. It has no effect in a Loop, or in Start, whose result is the first behavior.
func (c *Ctx[M]) Become(b Behavior[M]) { controlsOf(c).become(b) }

func (c *Cell[M]) become(b Behavior[M]) { c.behavior = b } //nolint:unused // called through controls

// Stop ends the actor after this message (reason Finished). It takes no more messages from here on.
func (c *Ctx[M]) Stop() { cell.Runner{Core: c.base.Core}.Finish() }

// Cleanup has f run when this incarnation ends, at the stop and before a restart, on the actor, last registered first. The context
// is done by then, but Tell works. A panic in f is logged, and the other functions still run.
//
// An entity with a cleanup function is restarted if its node may have been replaced: see troupe.Node.Paused.
func (c *Ctx[M]) Cleanup(f func()) {
	cell.Pause{Core: c.base.Core}.MarkOpen()
	plainControlsOf(&c.base).addCleanup(f)
}

func (c *Cell[M]) addCleanup(f func()) {
	x := c.needExtras()
	x.cleanups = append(x.cleanups, f)
}

// Stopping says why the incarnation ends: in cleanup functions, and in a Loop after ErrStopped. It
// is Running before.
func (c *Ctx[M]) Stopping() StopReason { return StopReason(c.base.Stopping()) }

// Label names the current message in [Cell.Working], for a behavior whose messages all have one Go
// type. It is extension API.
func (c *Ctx[M]) Label(name fmt.Stringer) { cell.Runner{Core: c.base.Core}.SetCurrent(name) }
