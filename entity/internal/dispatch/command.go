package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/persist"
)

// A feature joins the commands of durable entities at these points. Any hook may be nil.
type feature struct {
	// begin precedes each attempt, before the engine admits it; see engine.Handler.
	begin func(*command) error
	// beforeMethod runs when the state is ready for the method. Its error takes the place of the
	// method.
	beforeMethod func(*command) error
	// afterMethod adds to the write. It gets the error so far, and returns that or its own.
	afterMethod func(*command, *engine.Tx, error) error
	// end follows each attempt.
	end func(*command)
	// changed follows a command, or another entity's transaction, that has raised the sequence
	// number.
	changed func(*incarnation, *actor.Ctx[message.Message])
}

// features run in this order at each point. A transaction concludes after the index entries are in
// its write, and expiry is renewed only if that has succeeded.
var features []feature

func init() { // the hooks lead back to the table, so it cannot be the variable's initializer
	features = []feature{
		// indexes
		{beforeMethod: (*command).noteEntries, afterMethod: (*command).addEntries},
		// transactions
		{begin: (*command).beginExecution, afterMethod: (*command).concludeExecution, end: (*command).endExecution},
		// expiry
		{afterMethod: (*command).renewExpiry, changed: (*incarnation).restartExpiry},
		// watches
		{changed: (*incarnation).wakeWatchers},
		// connections
		{afterMethod: (*command).disconnectDeleted},
	}
}

// A command is a message to a durable entity, or a participant's call. It implements
// [engine.Handler]: the engine calls Begin, Run and End for each attempt, and Reply once the answer
// is durable.
type command struct {
	of           *incarnation
	live         *liveEntity // nil unless the entity is live
	invoke       invoker
	deferred     actorhook.Deferred[message.Message] // the actor's message, which stays unacknowledged until the commit
	stored       *inbox.Delivery                     // nil unless it comes from the inbox
	transaction  *txn.Transaction                    // nil unless it initiates one
	bare         bool                                // it is no method, so the features do not add to its write
	isRunRequest bool                                // it is a workflow's call that was stored as a request
	repliesLater bool                                // it is a watch that waits for a change

	// These belong to the current attempt.
	call      *running.Call
	before    int64 // the entity's sequence number at its start
	entries   indexBaseline
	execution *txn.Execution // nil unless it holds the locks of a transaction
	answered  error          // the error in the answer to a request
}

func (c *command) host() *DurableHost { return c.of.host }

// handle gives the actor's current message to the engine, which deduplicates it by its key.
func (c *command) handle(invoke invoker) error {
	return c.handleAs(c.identify(inbox.Current(c.call.Actor)), invoke)
}

// handleAs is handle for a message that is identified in another way.
func (c *command) handleAs(cmd engine.Command, invoke invoker) error {
	c.invoke = invoke
	c.before, _ = c.of.entity.Seq() // a refused call makes no attempt
	c.stored = c.call.CurrentDelivery()
	// Handle may give the delivery back to the inbox, which can then change its position.
	isImmediate := c.stored != nil && c.stored.Due == 0
	err := c.of.entity.Handle(cmd, c)
	if isImmediate {
		c.noteMessage()
	}
	if errors.Is(err, errTimerEnded) {
		return nil
	}
	c.of.announce(c.call.Actor, c.before)
	return err
}

// announce tells the features if the sequence number is no longer before.
func (e *incarnation) announce(a *actor.Ctx[message.Message], before int64) {
	now, _ := e.entity.Seq()
	for _, f := range features {
		if f.changed != nil && now != before {
			f.changed(e, a)
		}
	}
}

// identify returns what the engine needs to recognize a repeat of the call. stored is nil unless
// the call comes from the inbox.
func (c *command) identify(stored *inbox.Delivery) engine.Command {
	e, m := c.of, &c.call.Message
	cmd := engine.Command{Key: m.Key, Name: m.Method, Payload: m.Arg, Transient: m.Timer, Sent: m.Sent, KeyTTL: m.KeyTTL}
	cmd.OneWay = stored == nil && c.transaction == nil && message.IsOneWay(m)
	if cmd.Key == "" && stored == nil {
		return cmd
	}
	cmd.Variants = func(match func(string, []byte) bool) error { return e.host.repeats.Variants(*m, match) }
	if stored != nil {
		cmd.Key = cmp.Or(cmd.Key, stored.Key)
		m.Sent = inbox.WorkBegan(stored.Decoded) // for the method's own calls
		if stored.ReplyTo != "" {
			cmd.Sent = m.Sent // and for its sends, which a repeat of the call would commit again
		}
	}
	if m.HTTP {
		adaptToHTTP(&cmd, stored)
	}
	if cmd.Key != "" {
		cmd.Comparer = e.host.repeats.Comparer(e.entity.State(), m)
	}
	if scoper, ok := e.entity.State().(engine.KeyScoper); ok && cmd.Key != "" {
		seq, _ := e.entity.Seq()
		cmd.Key = scoper.KeyScope(seq) + cmd.Key
		if cmd.Alias != "" {
			cmd.Alias = scoper.KeyScope(seq) + cmd.Alias
		}
	}
	return cmd
}

// adaptToHTTP applies a gateway's rules to one of its calls: a key is the same with and without
// quotes, and a stored call that is refused is no dead letter. stored may be nil.
func adaptToHTTP(cmd *engine.Command, stored *inbox.Delivery) {
	cmd.Alias = extension.Unquote(cmd.Key)
	if stored != nil {
		stored.IsRefusal = isRefusal
	}
}

// isRefusal reports whether the error of a gateway's stored call is the request's fault. An
// undeclared error may be an outage, and a fault of the program may be mended, so those calls are
// kept as dead letters.
func isRefusal(err error, final bool) bool {
	if !final && (callerr.TimedOut(err) || !callerr.HasSentinel(err)) {
		return false
	}
	return !callerr.Unresolved(err) && !callerr.IsFault(err)
}

// Delayed gives a one-way message its full time again, after it may have waited for the store.
func (c *command) Delayed() {
	if c.call.IsOneWay() {
		c.call.EndsAt = time.Now().Add(spec.DefaultTimeout)
	}
}

// Begin starts an attempt.
func (c *command) Begin() (err error) {
	if c.call.Tx != nil { // the Ctx of the last attempt stays ended
		c.call = running.New(c.call.Site, c.call.Actor, &c.call.Message)
	}
	for _, f := range features {
		if f.begin != nil && err == nil {
			err = f.begin(c)
		}
	}
	c.before, _ = c.of.entity.Seq()
	return err
}

// Run calls the method between the hooks of the features, and hands what it has collected to the
// engine.
func (c *command) Run(tx *engine.Tx) (data []byte, err error) {
	c.call.Tx, c.call.Open, c.before = tx, &c.of.open, tx.Seq()
	c.call.Stored = c.stored
	if c.bare {
		return c.invoke(c.of.entity.State(), c.call)
	}
	for _, f := range features {
		if f.beforeMethod != nil && err == nil {
			err = f.beforeMethod(c)
		}
	}
	if err == nil && c.execution != nil {
		data, err = c.invokeInitiator()
	} else if err == nil {
		data, err = c.invoke(c.of.entity.State(), c.call)
	}
	for _, f := range c.call.Effects() {
		tx.AfterCommit(f)
	}
	for _, f := range features {
		if f.afterMethod != nil {
			err = f.afterMethod(c, tx, err)
		}
	}
	if c.call.Deleted {
		tx.Delete()
	}
	if c.call.HasChangesInMemory() {
		tx.OnSuccess(c.call.Succeeded)
	}
	return data, err
}

// End follows each attempt.
func (c *command) End() {
	for _, f := range features {
		if f.end != nil {
			f.end(c)
		}
	}
}

// Defer lets the actor go on to its next message. The engine settles this one after the commit.
func (c *command) Defer() (_ engine.Message, err error) {
	c.deferred, err = actorhook.Defer(c.call.Actor)
	if c.call.IsMeasured() && c.call.IsOneWay() {
		return measuredMessage{c}, err
	}
	return &c.deferred, err
}

// Reply sends the answer.
func (c *command) Reply(data []byte, err error) {
	if !c.repliesLater {
		c.call.Reply(data, err)
	}
}

// A measuredMessage is the [engine.Message] of a one-way command. It records the outcomes that
// reach no Reply: that of a stored message, and a commit that the store has refused.
type measuredMessage struct{ of *command }

func (m measuredMessage) IsAsk() bool { return m.of.deferred.IsAsk() }
func (m measuredMessage) Requeue()    { m.of.deferred.Requeue() }

func (m measuredMessage) Fail(err error) {
	m.of.call.EndMeasuring(fmt.Errorf("commit: %w%.0w", err, persist.ErrTemporary))
	m.of.deferred.Fail(err)
}

func (m measuredMessage) Handled() {
	if settled, err := m.of.stored.Result(); settled {
		m.of.call.EndMeasuring(cmp.Or(err, m.of.answered))
	}
	m.of.deferred.Handled()
}
