package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/shard"
)

// serve gives the entity's table a poll from a node that has connections. The table answers it
// later.
func (l *liveEntity) serve(c *running.Call) error {
	r, _, err := message.LiveRequests.Decode(c.Message.Arg)
	err = cmp.Or(err, checkAdmission(l.host.Type, c.Message.Method == message.AdmitMethod))
	if err == nil && len(r.Added) > 0 {
		err = l.awaitDeletion()
	}
	policy := live.Policy{Admits: l.host.Type.Admit != nil}
	if l.durable.isAbsent() {
		policy.Missing = callerr.EncodeReason(callerr.ErrNotFound)
	}
	if err == nil {
		to := message.ReplyOf(&c.Message)
		err = l.host.Tables.Serve(l.actor.Name(), r, policy, func(a live.Answer) {
			_ = to.Send(context.Background(), message.Encode(message.LiveAnswers, a)) // an undeliverable reply is counted, and its node asks again
		})
	}
	if err != nil {
		c.Reply(nil, err)
	}
	return nil
}

// checkAdmission fails unless this node and that of a request agree on whether the type has
// OnConnect. During a deployment they may not, and a connection could then skip the check.
func checkAdmission(t *spec.Type, expected bool) error {
	switch has := t.Admit != nil; {
	case expected && !has:
		return callerr.UnhandledError{Err: fmt.Errorf("%w: %s lacks OnConnect on the entity's node; finish the deployment", callerr.ErrUnknownMethod, t.Name)}
	case has && !expected: // with ErrEnded, every release closes its sockets and has their clients connect again
		return fmt.Errorf("entity: %s lacks OnConnect on the connection's node; finish the deployment%.0w", t.Name, shard.ErrEnded)
	}
	return nil
}

// callAdmitted handles a socket's call to a type with OnConnect.
func (l *liveEntity) callAdmitted(c *running.Call) error {
	if err := checkAdmission(l.host.Type, true); err != nil {
		c.Reply(nil, err)
		return nil
	}
	_, c.Message.Method = message.SplitMethod(c.Message.Method)
	return l.call(c.Message)
}

// awaitDeletion lets an uncommitted deletion end its connections, and no later ones.
func (l *liveEntity) awaitDeletion() error {
	if l.durable == nil || l.lastDeletion() == 0 {
		return nil
	}
	return l.durable.entity.Sync()
}

// disconnectDeleted is the hook after each method. It ends the connections of a deleted entity,
// after the method's pushes.
func (c *command) disconnectDeleted(tx *engine.Tx, err error) error {
	if tables, id := c.host().Tables, c.call.Actor.Name(); c.call.Deleted && tables.Has(id) {
		tx.AfterCommit(func(context.Context) { tables.Deleted(id) })
	}
	return err
}

// admitWithin ends the Ctx of the admission function, which any client can make the entity run.
const admitWithin = 5 * time.Second

// present activates the entity, and runs its admission function or its presence function if the
// table says that one is due. The table sends this message whenever its list has changed.
func (l *liveEntity) present(c *running.Call) error {
	tables, id, t := l.host.Tables, l.actor.Name(), l.host.Type
	_ = l.awaitDeletion() // if its commit fails, so does this run
	if !tables.Changed(id) {
		c.Reply(nil, nil)
		return nil
	}
	if err := l.activate(nil); err != nil {
		if l.durable != nil {
			return requeue(l.actor, err)
		}
		c.Reply(nil, err)
		return nil
	}
	switch run := tables.Next(id, t.Present != nil, t.BatchesJoins()); {
	case run == nil:
	case run.Admission && l.durable.isAbsent():
		tables.Fail(id, callerr.EncodeReason(callerr.ErrNotFound))
	case run.Admission:
		c.EndsAt = time.Now().Add(admitWithin)
		c.Message.Method, c.Message.Caller, c.Message.Socket = message.AdmitMethod, run.Callers[0], run.Keys()[0]
		return l.perform(c, run, "admission function panicked", func(state any, c *running.Call) error {
			c.Session = &running.Session{ID: run.ClientSession, Resumed: run.Resumed}
			return t.Admit(state, c.Handle())
		})
	case t.Present == nil || l.durable.isAbsent():
		run.Commit()
	default:
		return l.perform(c, run, "presence function panicked", func(state any, c *running.Call) error {
			c.ListKeys = run.Keys
			return t.Present(state, c.Handle(), run.Callers)
		})
	}
	c.Reply(nil, nil)
	return nil
}

// perform runs f as a method. The table applies the run with the method's success, and releases its
// connections after the commit.
func (l *liveEntity) perform(c *running.Call, run *live.Run, ifPanics string, f func(any, *running.Call) error) error {
	guarded := func(state any, c *running.Call) (err error) {
		// A restart would get the same connections, so one client could keep resetting all others.
		defer recoverAsError(c, ifPanics, &err)
		return c.Guard(func() error { return f(state, c) })
	}
	invoke := func(state any, c *running.Call) ([]byte, error) {
		if l.host.Type.HasMarkers() {
			mark(c, len(run.Callers) > 0)
		}
		c.OnSuccess(run.Apply)
		c.OnCommit(func(context.Context) { run.Commit() })
		err := guarded(state, c)
		if err != nil {
			l.reportFailure(c, err)
		}
		return nil, err
	}
	if l.durable == nil {
		l.memory.run(c, invoke)
		return nil
	}
	return (&command{of: l.durable, call: c}).handleAs(engine.Command{Name: message.PresenceMethod}, invoke)
}

// reportFailure tells the table that a function has failed. That may refuse a connection, so the
// state that has caused it must be durable first.
func (l *liveEntity) reportFailure(c *running.Call, failure error) {
	if err := c.AwaitCommits(); err == nil {
		l.host.Tables.Fail(l.actor.Name(), callerr.EncodeReason(failure))
	}
}

// presenceMarker names the reminder that a durable entity has while its presence list is not empty.
// It is stored.
const presenceMarker = "troupe.presence"

// mark sets or cancels the marker by which a later owner finds an entity whose list was not empty.
// It is never delivered, and names a method that every type has in every release, so that no node
// reports it as undeclared.
func mark(c *running.Call, connected bool) {
	if !connected {
		c.Tx.CancelReminder(presenceMarker)
		return
	}
	typ := c.Site.Name
	_ = message.DeliveryTo(typ).Remind(c.Tx, presenceMarker, deliver.At(markertime.Of(typ, markertime.InProgress)), message.Message{Method: message.ExpirePrefix}) // an error has failed the transaction
}
