package dispatch

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/persist"
)

// Env is what a host needs of its node and of the type's sharding.
type Env struct {
	*running.Site
	Series  running.Series
	Waiters *watch.Waiters

	Idle      time.Duration // Sharding.Idle
	Remembers bool          // the shards restart each entity that has not stopped itself

	// Joined is closed once the type has its client, which any method may ask for.
	Joined <-chan struct{}
	// Gate holds the entities back while the program's start function runs. It is nil unless the
	// declaration has changed.
	Gate *builds.Gate
	// OnStart tells a simulation of each start. It is nil outside one.
	OnStart func(*actor.Ctx[message.Message])
}

// base is the part that both kinds of host have.
type base struct {
	Env
	admission *admission.Controller // refuses calls in an overload
	// stateCodec encodes a state to check that a view or OnActivate has not changed what is stored.
	// It is nil in memory, and if the state cannot be encoded.
	stateCodec *erased.Codec
}

// awaitJoin precedes the start of each entity.
func (h *base) awaitJoin(a *actor.Ctx[message.Message]) error {
	if h.OnStart != nil {
		h.OnStart(a)
	}
	<-h.Joined
	if h.Gate != nil {
		return h.Gate.Await(a)
	}
	return nil
}

// needsLive reports whether an entity must be live before its first message.
func (h *base) needsLive(a *actor.Ctx[message.Message]) bool {
	return h.Type.IsLive() || h.Tables.Has(a.Name())
}

// An invoker runs a method on a state, and returns its encoded result. It ends the call.
type invoker = func(state any, c *running.Call) ([]byte, error)

// invoke is the invoker of the application's method that the message names.
func (h *base) invoke(state any, c *running.Call) (data []byte, err error) {
	m := h.Type.Method(c.Message.Method)
	defer c.MeasurePanic()
	err = c.Guard(func() (err error) {
		if m == nil {
			return callerr.UnhandledError{Err: callerr.UnknownMethod(h.Name, c.Message.Method)}
		}
		c.Actor.Label(m)
		if h.isUnlisted(c) {
			return callerr.UnhandledError{Err: callerr.ErrUnlisted}
		}
		c.BeginMeasuring(h.Series.Of(m))
		if m.View {
			data, err = h.runView(m, state, c)
		} else {
			data, err = m.Run(state, c.Handle(), message.Argument(&c.Message))
		}
		return err
	})
	return data, err
}

// isUnlisted reports whether a socket's call must not run, because the entity does not have its
// connection. Ask it after deduplication: the sender repeats a refused call as a new one, which
// would apply a redelivered call twice.
func (h *base) isUnlisted(c *running.Call) bool {
	return c.Message.Socket != "" && !h.Tables.IsListed(c.Actor.Name(), c.Message.Socket)
}

// runView runs a view. Its panic is only an error, because it has changed nothing that a restart
// would have to undo. If the node checks views and finds a change, the call fails with
// ErrViewChanged.
func (h *base) runView(m *spec.Method, state any, c *running.Call) (data []byte, err error) {
	var check *statecheck.Check
	if h.ChecksViews {
		check = statecheck.New(m.Type.State, h.stateCodec, state)
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s of %s: %v", callerr.ErrViewPanicked, m.Name, c.Describe(), p)
			c.Site.Warnings.WarnContext(c.Parent, "view panicked", m.Name, slog.Any("error", err), slog.String("stack", string(debug.Stack())))
		}
		if check.Changed(state) {
			data, err = nil, fmt.Errorf("%w: %s of %s; declare it with Method", callerr.ErrViewChanged, m.Name, m.Type.Name)
			c.Fail(err)
		}
	}()
	return m.Run(state, c.Handle(), message.Argument(&c.Message))
}

// recoverAsError must be deferred. It counts and logs a panic of c, and makes it a temporary error.
func recoverAsError(c *running.Call, warning string, err *error) {
	v := recover()
	if v == nil {
		return
	}
	*err = fmt.Errorf("%w: %s of %s panicked: %v%.0w", persist.ErrTemporary, c.Message.Method, c.Describe(), v, engine.ErrAborted)
	c.Site.Meter.Failures.Add(1)
	c.Site.Warnings.WarnContext(c.Parent, warning, c.Message.Method, slog.Any("error", *err), slog.String("stack", string(debug.Stack())))
}

// requeue leaves the current message to the entity's next start, and returns the error that must
// end this one.
func requeue(a *actor.Ctx[message.Message], err error) error {
	current, failed := actorhook.Defer(a)
	if failed == nil {
		current.Requeue()
	}
	return err
}

// hasQueued reports whether the actor's mailbox has a message that accepts allows, or any message
// if that is nil.
func hasQueued(a *actor.Ctx[message.Message], accepts func(message any) bool) bool {
	_, found := admission.CellOf(a).Peek(accepts)
	return found
}

// firstMessage returns the message for which an entity is starting. It is zero for an entity that
// starts without one, and has only its callers in a Sandbox. stored is nil unless it comes from the
// inbox.
func firstMessage(a *actor.Ctx[message.Message]) (m message.Message, stored *inbox.Delivery) {
	cell := admission.CellOf(a)
	region := cell.Region()
	next, queued := cell.Peek(nil)
	if region == nil { // a Sandbox takes no shortcut for the first message
		m, _ = next.Value.(message.Message)
		return message.Message{Callers: m.Callers}, nil
	}
	if !queued {
		region.AwaitActivation(a.Name())
		next, _ = cell.Peek(nil)
	}
	m, _ = next.Value.(message.Message)
	stored, _ = next.Receipt.(*inbox.Delivery)
	return m, stored
}
