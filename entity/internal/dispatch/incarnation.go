package dispatch

import (
	"errors"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// An incarnation is a durable entity in memory. Each idle entity has one, so it is kept small.
type incarnation struct {
	host   *DurableHost
	entity engine.Entity // has the state, and the commits that are under way
	open   running.OpenTasks
	expiry *expiry // nil without Expire
}

// handleFirst is the behavior of an entity that was started for a message that creates it, and so
// has not been loaded. That message may have expired since, and another one needs the load after
// all.
func (e *incarnation) handleFirst(a *actor.Ctx[message.Message], m message.Message) error {
	if message.ProbeOf(&m) != nil {
		return errNoLoan
	}
	a.Become(e.handle)
	if !e.host.hint(m, inbox.Current(a)).New {
		e.entity.Load()
	}
	return e.handle(a, m)
}

// handle is the usual behavior.
func (e *incarnation) handle(a *actor.Ctx[message.Message], m message.Message) (err error) {
	if message.ProbeOf(&m) != nil {
		e.lend(a, message.ProbeOf(&m))
		return nil
	}
	if isForLive(a, &m) {
		return e.newLive(a).become(m)
	}
	admitted := e.admitIfStart(a, &m)
	if !admitted {
		return nil
	}
	return e.dispatch(nil, a, m)
}

// dispatch handles a message, after the transactions that wait for the entity. live is nil unless
// the entity is live. An error ends the incarnation; a method's own error is only its reply.
func (e *incarnation) dispatch(live *liveEntity, a *actor.Ctx[message.Message], m message.Message) error {
	e.host.drift.beforeMessage(e, a.Name())
	c := &command{of: e, live: live}
	before, _ := e.entity.Seq()
	c.admitTransactions(a, &m)
	if !e.erasesNothing(&m) {
		if err := live.prepare(); err != nil {
			return requeue(a, err)
		}
	}
	c.call = running.New(e.host.Site, a, &m)
	method, reserved := e.host.Type.Method(m.Method), reservedFor(a, &m).durable
	var err error
	switch {
	case method == nil && reserved != nil:
		_, c.call.Message.Method = message.SplitMethod(m.Method)
		err = reserved(c)
	case method != nil && method.View && inbox.Current(a) == nil:
		err = e.entity.Read(func() ([]byte, error) { return e.invoke(e.entity.State(), c.call) }, c)
	default:
		err = c.handle(e.invoke)
	}
	if err == nil && errors.Is(c.call.Misuse(), callerr.ErrViewChanged) {
		return c.call.Misuse() // restarts the entity, which undoes the change
	}
	e.host.drift.afterMessage(e, a.Name(), err)
	if after, _ := e.entity.Seq(); err == nil && (after != before || m.Method == message.RepairMethod) {
		e.forgetIfDeleted(a)
	}
	return err
}

// isDeleted reports whether the entity has had a state, and a deletion was its last change.
func (e *incarnation) isDeleted() bool {
	seq, deleted := e.entity.Seq()
	return seq != 0 && seq == deleted
}

// existingState returns the state, or nil if the entity is missing.
func (e *incarnation) existingState() any {
	if seq, deleted := e.entity.Seq(); seq == deleted {
		return nil
	}
	return e.entity.State()
}

// isAbsent reports whether only a creating method may run. e is nil for an in-memory entity.
func (e *incarnation) isAbsent() bool {
	if e == nil || !e.host.Type.MustCreate {
		return false
	}
	seq, deleted := e.entity.Seq()
	return seq == deleted
}

// invoke is the host's invoker for an entity that may be absent. Only a creating method runs on
// that.
func (e *incarnation) invoke(state any, c *running.Call) ([]byte, error) {
	if !e.isAbsent() {
		return e.host.invoke(state, c)
	}
	m := e.host.Type.Method(c.Message.Method)
	if m == nil || m.Creates {
		return e.host.invoke(state, c)
	}
	c.Actor.Label(m)
	c.BeginMeasuring(e.host.Series.Of(m))
	return nil, c.Guard(func() error { return callerr.ErrNotFound })
}
