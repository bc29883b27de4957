package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/erasure"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/store/driver"
)

// runRepair replaces or erases the entity's state, as an ordinary command. Its key alone identifies
// it, since an encrypted state differs in each attempt. damaged means that the stored state could
// not be read.
func (c *command) runRepair(damaged bool) error {
	return c.handleAs(engine.Command{Key: c.call.Message.Key, Name: message.RepairMethod}, func(state any, call *running.Call) ([]byte, error) {
		defer call.End()
		r, _, err := message.Repairs.Decode(call.Message.Arg)
		switch seq := call.Tx.Seq(); {
		case err != nil:
			return nil, err
		case r.Patch != nil:
			r.With, err = patched(c.host().repairs, call, *r.Patch, damaged)
		case r.Expect != console.AnySeq && r.Expect != seq:
			return nil, fmt.Errorf("%w: it is at sequence number %d, not %d", console.ErrMovedOn, seq, r.Expect)
		case r.With == nil:
			if err := c.host().repairs.CancelOpenTasks(call, r.Task); err != nil {
				return nil, err
			}
			_, err := c.of.erase(state, call)
			return fmt.Append(nil, time.Now().UnixMicro()), err
		case damaged:
			clear(c.entries.entries) // its index entries are unknown, so all are written
		}
		if err := cmp.Or(err, restoreReminders(call, r)); err != nil {
			return nil, err
		}
		c.of.logRepair(call, "replaced")
		call.OnSuccess(func() { // the new state has not seen the connections
			c.host().Tables.Restart(call.Actor.Name(), driver.Epoch{})
		})
		return nil, call.Tx.Replace(*r.With)
	})
}

// erasesNothing reports whether a message is part of an erasure, and the entity has no state.
// OnActivate must not run for it, because a timer could create the entity again. e may be nil.
func (e *incarnation) erasesNothing(m *message.Message) bool {
	if m.Method != message.RepairMethod || e == nil || e.existingState() != nil {
		return false
	}
	r, _, err := message.Repairs.Decode(m.Arg)
	return err == nil && r.With == nil && r.Patch == nil
}

// patched applies a patch to the state that the entity has now.
func patched(r *erasure.Repairer, c *running.Call, patch statepatch.Edit, damaged bool) (*driver.Record, error) {
	current := c.Tx.Existing()
	if damaged {
		current = nil
	}
	record, err := patch.Apply(r, current)
	return &record, err
}

// restoreReminders cancels and sets the reminders that a repair names, in its commit.
func restoreReminders(c *running.Call, r console.Repair) (err error) {
	tx := c.Tx
	for _, name := range r.Cancel {
		tx.CancelReminder(name)
	}
	for _, set := range r.Set {
		m := driver.Message{Type: c.Site.Name, Sent: time.Now().UnixMicro(), Reminder: set.Name, Repeat: set.Repeat, Data: set.Data}
		m.Due = set.Due
		decoded, undecodable := message.Protocol.Decode(m.Data, nil)
		err = cmp.Or(err, tx.Post(decoded.MessageName(), m, undecodable))
	}
	return err
}

// logRepair records a change once it is durable.
func (e *incarnation) logRepair(c *running.Call, change string) {
	id, seq := printable.ID(c.Actor.Name()), c.Tx.Seq()
	c.OnCommit(func(context.Context) {
		e.host.Meter.Repairs.Add(1)
		e.host.Log.Info("an entity was repaired", slog.String("change", change), slog.String("type", e.host.Name), slog.String("entity", id), slog.Int64("after", seq))
	})
}

// erase is the invoker that deletes the entity. The state of a built-in type may name a method that
// must run first, to release what the entity owns elsewhere. The deletion goes on if that fails.
func (e *incarnation) erase(state any, c *running.Call) ([]byte, error) {
	defer c.End()
	e.logRepair(c, "erased")
	c.Deleted = true
	deleter, has := state.(engine.Deleter)
	if !has {
		return nil, nil
	}
	var ignored error // the method may lack events that it needs
	defer recoverAsError(c, "the deletion of a damaged entity has panicked", &ignored)
	m := e.host.Type.Method(deleter.DeletedBy())
	none, err := m.Args.Append(nil, m.Argument.New())
	_, ignored = m.Run(state, c.Handle(), none)
	return none, err
}

// A standIn is the behavior of an entity that cannot start, and has started only for a repair. No
// method, view, transaction or activation sees its state before the repair has committed. Messages
// ahead of the repair are put back, and wait for the next start.
type standIn struct {
	of        *incarnation
	cause     error // why the entity cannot start
	postponed bool  // messages wait for the next incarnation
}

// giveUpTimer ends a standIn whose repair has timed out in the mailbox.
const giveUpTimer = "troupe.repair"

// queuedRepair reports whether a repair waits in the actor's mailbox.
func queuedRepair(a *actor.Ctx[message.Message]) bool {
	return hasQueued(a, func(m any) bool { return m.(message.Message).Method == message.RepairMethod })
}

// awaitsRepair reports whether an unreadable entity has a message that needs no state.
func (e *incarnation) awaitsRepair(a *actor.Ctx[message.Message]) bool {
	first, stored := firstMessage(a)
	return stored != nil && e.deletion(first) != nil || queuedRepair(a)
}

// deletion returns the handler of a stored message that may delete an unreadable entity, or nil.
func (e *incarnation) deletion(m message.Message) invoker {
	deleter, has := e.entity.State().(engine.Deleter)
	switch {
	case m.Method == message.ExpirePrefix:
		return e.expire
	case has && m.Method == deleter.DeletedBy():
		return e.erase
	}
	return nil
}

// handle ends the incarnation with the original cause, unless a repair changes the entity or is
// still to come.
func (s *standIn) handle(a *actor.Ctx[message.Message], m message.Message) (err error) {
	if message.ProbeOf(&m) != nil {
		return errNoLoan
	}
	e, stored := s.of, inbox.Current(a) != nil
	c := &command{of: e, call: running.New(e.host.Site, a, &m)}
	_, c.call.Message.Method = message.SplitMethod(m.Method)
	before, _ := e.entity.Seq()
	switch {
	case m.Method == message.RepairMethod && !stored:
		err = c.runRepair(engine.IsDamage(s.cause))
	case stored && !s.postponed && e.deletion(m) != nil:
		err = c.handleAs(engine.Command{}, e.deletion(m))
	case m.Timer:
		return s.cause
	case !queuedRepair(a):
		return requeue(a, s.cause)
	default:
		s.postponed = true
		return requeue(a, a.Schedule(giveUpTimer, time.Second, message.Message{Timer: true}))
	}
	err = cmp.Or(err, e.entity.Sync())
	if after, _ := e.entity.Seq(); err != nil || after == before {
		return cmp.Or(err, s.cause)
	}
	e.entity.Repaired()
	if s.postponed {
		return errors.New("the entity restarts after its repair")
	}
	next := actor.Behavior[message.Message](e.handle)
	if e.host.needsLive(a) {
		next, err = e.newLive(a).start()
	}
	a.Become(next)
	return err
}

// startDespiteActivation starts a live entity for which a repair is queued. If its state makes
// OnActivate fail or panic, a stand-in lets the repair through.
func (e *incarnation) startDespiteActivation(a *actor.Ctx[message.Message]) (actor.Behavior[message.Message], error) {
	behavior, cause := func() (_ actor.Behavior[message.Message], err error) {
		defer recoverAsError(running.New(e.host.Site, a, &message.Message{Method: "OnActivate"}), "OnActivate panicked", &err)
		return e.newLive(a).start()
	}()
	if cause == nil {
		return behavior, nil
	}
	e, err := e.host.load(a, engine.Hint{}) // it may have changed the state
	return (&standIn{of: e, cause: cause}).handle, err
}
