package entity

import (
	"cmp"
	"errors"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A feature joins the commands of durable entities at these points. Any may be nil.
type feature struct {
	begin        func(*command) error                    // before each attempt is admitted; see engine.Handler
	beforeMethod func(*command) error                    // an error takes the place of the method
	afterMethod  func(*command, *engine.Tx, error) error // adds to the write, and returns the method's error or its own
	end          func(*command)                          // after each attempt
	changed      func(*incarnation, *actor.Ctx[Message]) // a command or a branch was applied, and has raised the sequence number
}

// features run in this order at each point.
var features []feature

func init() { // a transaction's hook runs other commands
	features = []feature{
		// indexes
		{beforeMethod: noteEntries, afterMethod: addEntries},
		// transactions
		{begin: beginExecution, afterMethod: concludeExecution, end: endExecution},
		// expiry
		{afterMethod: renewExpiry, changed: restartExpiry},
		// watches
		{changed: wakeWatchers},
		// connections
		{afterMethod: disconnectDeleted},
	}
}

// An invoker runs a method on a state.
type invoker = func(state any, c *call) ([]byte, error)

// A command is a message to a durable entity, or a participant's call. It implements [engine.Handler].
type command struct {
	of           *incarnation
	live         *liveEntity // may be nil
	invoke       invoker
	deferred     actorhook.Deferred[Message]
	stored       *inbox.Delivery  // nil unless it comes from the inbox
	transaction  *txn.Transaction // nil unless it initiates one
	bare         bool             // it is no method, so the features do not add to its write
	repliesLater bool

	// These belong to the current attempt.
	call      *call
	before    int64 // the entity's sequence number
	entries   indexBaseline
	execution *txn.Execution
	answered  error        // in the answer to a request
	fitness   work.Fitness // likewise
}

func (c *command) handle(invoke invoker) error {
	return c.handleAs(c.identify(inbox.Current(c.call.actor)), invoke)
}

func (c *command) handleAs(cmd engine.Command, invoke invoker) error {
	c.invoke = invoke
	c.before, _ = c.of.entity.Seq() // a refused call makes no attempt
	c.stored = storedMessageOf(c.call)
	err := c.of.entity.Handle(cmd, c)
	noteMessage(c)
	if errors.Is(err, errTimerEnded) {
		return nil
	}
	announce(c.of, c.call.actor, c.before)
	return err
}

// announce tells the features if the sequence number is no longer before.
func announce(e *incarnation, a *actor.Ctx[Message], before int64) {
	now, _ := e.entity.Seq()
	for _, f := range features {
		if f.changed != nil && now != before {
			f.changed(e, a)
		}
	}
}

// identify takes the call's delivery, or nil.
func (c *command) identify(stored *inbox.Delivery) engine.Command {
	e, m := c.of, &c.call.message
	cmd := engine.Command{Key: m.Key, Name: m.Method, Payload: m.Arg, Transient: m.Timer, Sent: m.Sent, KeyTTL: m.KeyTTL}
	cmd.OneWay = stored == nil && c.transaction == nil && m.reply == actor.Reply[[]byte]{}
	if cmd.Key == "" && stored == nil {
		return cmd
	}
	cmd.Variants = func(match func(string, []byte) bool) error { return e.host.variants(*m, match) }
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
		cmd.Comparer = comparerOf(e.host, e.entity.State(), m)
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

// Delayed gives a message without a caller its full time again.
func (c *command) Delayed() {
	if c.call.message.reply == (actor.Reply[[]byte]{}) {
		c.call.deadline = time.Now().Add(DefaultTimeout)
	}
}

func (c *command) Begin() (err error) {
	if c.call.tx != nil { // the Ctx of the last attempt stays ended
		c.call = newCall(c.call.site, c.call.actor, &c.call.message)
	}
	for _, f := range features {
		if f.begin != nil && err == nil {
			err = f.begin(c)
		}
	}
	c.before, _ = c.of.entity.Seq()
	return err
}

func (c *command) Run(tx *engine.Tx) (data []byte, err error) {
	c.call.tx, c.call.open, c.before = tx, &c.of.open, tx.Seq()
	c.call.stored = c.stored
	if c.bare {
		return c.invoke(c.of.entity.State(), c.call)
	}
	for _, f := range features {
		if f.beforeMethod != nil && err == nil {
			err = f.beforeMethod(c)
		}
	}
	if err == nil && c.execution != nil {
		data, err = invokeInitiator(c)
	} else if err == nil {
		data, err = c.invoke(c.of.entity.State(), c.call)
	}
	for _, f := range c.call.effects {
		tx.AfterCommit(f)
	}
	for _, f := range features {
		if f.afterMethod != nil {
			err = f.afterMethod(c, tx, err)
		}
	}
	if c.call.deleted {
		tx.Delete()
	}
	if c.call.deleted || len(c.call.onSuccess) > 0 {
		tx.OnSuccess(c.call.succeeded)
	}
	return data, err
}

func (c *command) End() {
	for _, f := range features {
		if f.end != nil {
			f.end(c)
		}
	}
}

func (c *command) Defer() (_ engine.Message, err error) {
	c.deferred, err = actorhook.Defer(c.call.actor)
	if c.call.measured.series != nil && c.call.message.reply == (actor.Reply[[]byte]{}) {
		return measuredMessage{c}, err
	}
	return &c.deferred, err
}

func (c *command) Reply(data []byte, err error) {
	if !c.repliesLater {
		c.call.reply(data, err)
	}
}
