package running

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/callsite"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A Call is one run of a method. Make one with [New] or [Call.Init].
type Call struct {
	handles

	Site    *Site
	Actor   *actor.Ctx[message.Message]
	Message message.Message // a copy, from which the host may remove a reserved prefix and an envelope

	lifetime
	failures

	Tx        *engine.Tx      // nil in memory, in OnActivate, and in a view that is read outside a command
	Scope     *txn.Scope      // nil outside a transaction
	Stored    *inbox.Delivery // nil unless the message comes from the inbox
	Sequence  int64           // the result of Ctx.Seq if there is no Tx
	Deleted   bool            // the method has asked for its entity's deletion
	onSuccess []func()

	Open     *OpenTasks     // of the entity; set together with Tx
	ResultOf message.TaskID // set if the message is the result of that task

	Timers KeptTimers // of the entity; nil without KeepTimers
	// Waiting is the timer of the message that the actor has taken, but holds back while it runs
	// this call for another entity's transaction. It may be nil.
	Waiting *message.Timer

	ListKeys func() []string // set in the presence function, to the connections of its list
	Session  *Session        // set in the admission function

	Direct   Directness
	measured measurement
}

// handles has the handle that a call's Ctx refers to, and the memory for those of the call's later uses.
type handles struct {
	handle       spec.Handle // of this call, or of its ticket if it is from Lend
	spareTickets []ticket    // nil before the first use by Lend
}

// New returns the call for an actor's current message. It ends at the sender's deadline. A message
// without a waiting sender gets the default time.
func New(s *Site, a *actor.Ctx[message.Message], m *message.Message) *Call {
	c := new(Call)
	c.initFor(s, a, m)
	return c
}

func (c *Call) initFor(s *Site, a *actor.Ctx[message.Message], m *message.Message) {
	var deadline time.Time
	if p, ok := actorhook.PromiseOf(message.ReplyOf(m)); ok && !m.SenderWaits {
		deadline, _ = p.Deadline()
	}
	if deadline.IsZero() {
		deadline = time.Now().Add(spec.DefaultTimeout)
	}
	c.Init(a.MessageContext(), s, a, deadline)
	c.Message = *m
}

// Init prepares a zero Call that does not come from the actor's mailbox. The caller sets its
// Message.
func (c *Call) Init(parent context.Context, s *Site, a *actor.Ctx[message.Message], deadline time.Time) {
	c.handle = spec.Hide(c)
	c.Site, c.Actor, c.Parent, c.EndsAt = s, a, parent, deadline
}

// Handle returns what the application's closures in package spec take. [FromHandle] is its inverse.
func (c *Call) Handle() *spec.Handle {
	if t := ticketOf(&c.handle); t != nil {
		return &t.handle
	}
	return &c.handle
}

// FromHandle returns the call of a handle.
func FromHandle(h *spec.Handle) Ctx {
	if t := ticketOf(h); t != nil {
		return Ctx{t.redeem()}
	}
	return Ctx{spec.Reveal(h).(*Call)}
}

// Ctx returns the application's view of the call.
func (c *Call) Ctx() Ctx { return Ctx{c} }

type callKey struct{}

// Of returns the call from whose Ctx a context is derived, or nil. The call may have ended.
func Of(ctx context.Context) *Call {
	c, _ := ctx.Value(callKey{}).(*Call)
	return c
}

// InMethod reports whether ctx belongs to a method that is still running.
func InMethod(ctx context.Context) bool {
	c := Of(ctx)
	return c != nil && c.Running()
}

// Describe returns type/ID, for errors and logs.
func (c *Call) Describe() string { return c.Site.Name + "/" + printable.ID(c.Actor.Name()) }

// IsOneWay reports whether no sender waits in an ask for the answer.
func (c *Call) IsOneWay() bool { return message.IsOneWay(&c.Message) }

// Guard calls the application's function, ends the call, and returns the method's error. It
// recovers only the panic that ExpectAbort has announced, so any other keeps its stack.
func (c *Call) Guard(f func() error) (err error) {
	defer func() {
		c.End()
		if !c.aborts.Load() {
			return
		}
		switch p := recover().(type) {
		case nil:
		case work.Abort:
			err = c.conclude(p.Err, c.EndsAt)
		default:
			panic(p)
		}
	}()
	return c.conclude(f(), c.EndsAt)
}

// Reset discards what an in-memory entity's call has collected, so that its method can run again.
func (c *Call) Reset() {
	if c.IsOneWay() {
		c.EndsAt = time.Now().Add(spec.DefaultTimeout)
	}
	c.onSuccess, c.Deleted, c.misuse = nil, false, nil
	c.restart()
}

// OnSuccess adds a change to the entity in memory, which [Call.Succeeded] applies.
func (c *Call) OnSuccess(f func()) { c.onSuccess = append(c.onSuccess, f) }

// HasChangesInMemory reports whether [Call.Succeeded] has anything to do.
func (c *Call) HasChangesInMemory() bool { return c.Deleted || len(c.onSuccess) > 0 }

// Succeeded applies the changes that last only as long as the entity is in memory. A deletion
// replaces them: it ends all timers and all open tasks, including those that the same method has
// started.
func (c *Call) Succeeded() {
	if !c.Deleted {
		for _, f := range c.onSuccess {
			f()
		}
		return
	}
	if c.Waiting != nil {
		c.Waiting.Ended = true
	}
	c.Actor.CancelAll()
	if c.Open != nil {
		*c.Open = nil
	}
}

// AddToCommit runs f, which adds a message or changes a reminder. An in-memory entity has no
// commit, so its method fails. An error of f has already failed Tx, and needs no handling.
func (c *Call) AddToCommit(f func(*engine.Tx) error) {
	if !c.Running() {
		c.warnOfLateUse("a change of a reminder or a task")
		return
	}
	if posted, _ := c.Post(f); !posted {
		c.Fail(fmt.Errorf("%w: %s cannot have reminders", callerr.ErrNotDurable, c.Site.Name))
	}
}

// AwaitCommits waits until the entity's earlier changes are durable. A method sees them before
// that, and must not reveal them while they can still be lost.
func (c *Call) AwaitCommits() error {
	if c.Tx == nil {
		return nil
	}
	return c.Tx.Sync()
}

// BeforeNestedCall is AwaitCommits for a nested call that c is about to make. c may be nil, or have
// ended.
func (c *Call) BeforeNestedCall() error {
	if c == nil || !c.Running() {
		return nil
	}
	return callerr.WithOutcome(c.AwaitCommits(), callerr.NotHandled)
}

// ReportArgument reports an argument of m that could not be decoded, or that has unknown fields. It
// returns the error of the call, or nil if the method may run.
func (c *Call) ReportArgument(m *spec.Method, arg []byte, undecodable error) error {
	if undecodable != nil {
		return callerr.UnhandledError{Err: undecodable}
	}
	var stored time.Time
	if c.Stored != nil {
		stored = time.UnixMicro(c.Stored.Sent)
	}
	ignored, err := m.CheckUnknown(c.Actor, c.Site.Components, c.Actor.Name(), arg, stored)
	if err != nil {
		return callerr.UnhandledError{Err: err}
	}
	c.Site.UnknownFields("an argument of "+m.Name, ignored)
	return nil
}

// Reply answers the message. An error is first encoded and decoded, so that a sender on this node
// gets the same error as a sender on another.
func (c *Call) Reply(data []byte, err error) {
	unhandled := callerr.IsUnhandled(err)
	if !unhandled || c.IsOneWay() { // otherwise the caller counts it
		c.EndMeasuring(err)
	}
	switch to := message.ReplyOf(&c.Message); {
	case err == nil:
		_ = to.Send(c.Actor, data) // an undeliverable reply is counted as a dead letter
	case c.Message.Timer && errors.Is(err, inbox.ErrGaveWay): // it runs again
	case to == actor.Reply[[]byte]{}:
		c.Dropped(c.Describe(), c.Message, err)
	case unhandled:
		if ask, open := actorhook.PromiseOf(to); open {
			ask.Reject(actorhook.Fated(wire.DecodeError(wire.AppendError(nil, err)), actor.NotHandled))
		}
	default:
		_ = to.Fail(c.Actor, wire.DecodeError(wire.AppendError(nil, err)))
	}
}

// Dropped reports a message whose error no caller will see.
func (c *Call) Dropped(to string, m message.Message, err error) {
	c.Site.Warnings.WarnContext(c.Parent, "one-way call failed", "one-way", slog.String("to", to), slog.String("method", m.Method), slog.Any("error", err))
	if c.Site.OnDrop != nil {
		c.Site.OnDrop(to, m, err)
	}
	c.Actor.Home().System().Drop(actor.DeadLetter{To: to, Message: m, Reason: actor.ReasonFailed})
}

// warnOfLateUse logs where the application has used the Ctx of a method that has returned.
func (c *Call) warnOfLateUse(dropped string) {
	c.Site.Warnings.Warn("a Ctx was used after its method had returned", "used at "+callsite.Capture().String(),
		slog.String("entity", c.Describe()), slog.String("method", c.Message.Method), slog.String("dropped", dropped),
		slog.String("advice", "use the Ctx before the method returns, and start a task for background work"))
}
