package dispatch

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/wire"
)

// watchRequestOf decodes the argument of a watch. Its method must be a view, or empty for a watch
// of the sequence number alone.
func (h *base) watchRequestOf(c *running.Call) (message.WatchRequest, error) {
	r, _, err := message.WatchRequests.Decode(c.Message.Arg)
	if m := h.Type.Method(c.Message.Method); err == nil && c.Message.Method != "" && (m == nil || !m.View) {
		err = fmt.Errorf("%w: %s has no view %.80q", callerr.ErrUnknownMethod, h.Name, c.Message.Method)
	}
	return r, err
}

// answerWatch adds the view's result to a change, and encodes that. The view's own error is a part
// of the change. An error that a later request may not meet fails the request instead.
func answerWatch(invoke invoker, state any, c *running.Call, r message.WatchRequest, now message.Change) (_ []byte, err error) {
	c.Message.Arg = r.Arg
	if c.Message.Method != "" && !now.IsDeletion() {
		now.Value, err = invoke(state, c)
	}
	if callerr.IsUnhandled(err) || c.Misuse() != nil || codecwait.Is(err) {
		return nil, err
	} else if err != nil {
		c.EndMeasuring(err) // the reply itself succeeds
		now.Value, now.Error = nil, wire.AppendError(nil, err)
	}
	return message.Encode(message.Changes, now), nil
}

// watch answers a watcher of a durable entity, or has it wait for a change. It is a read, so no
// answer shows an uncommitted state.
func (c *command) watch() error {
	e, m := c.of, &c.call.Message
	return e.entity.Read(func() ([]byte, error) {
		r, err := e.host.watchRequestOf(c.call)
		if err != nil {
			return nil, err
		}
		now, key := e.watched(r.After), c.call.Actor.Name()
		view, _ := e.pendingView()
		pending := view != "" && view == m.Method && now.Deleted <= r.After && r.After <= now.Seq
		if pending {
			key += pendingSuffix
		} else if now.Seq != r.After {
			return answerWatch(e.invoke, e.entity.State(), c.call, r, now)
		}
		err = e.host.Waiters.Add(key, message.ReplyOf(m))
		c.repliesLater = err == nil
		return nil, err
	}, c)
}

// watched returns the entity's position for a watcher with a cursor. A purge forgets which IDs were
// deleted, but a watcher with a cursor above 0 has seen this one stored.
func (e *incarnation) watched(after int64) (now message.Change) {
	now.Seq, now.Deleted = e.entity.Seq()
	switch floor := e.entity.Floor(); {
	case now.Seq == 0 && 0 < after && after <= floor:
		now.Seq, now.Deleted = floor, floor
	case after == 0 && !now.IsDeletion(): // the watcher has seen no state that a deletion could have ended
		now.Deleted = 0
	}
	return now
}

// The state of a built-in type may name a pending view, whose watchers wait only for its final
// result; see [engine.Pending]. Its watchers wait under the entity's ID with this suffix, so that
// ordinary changes do not wake them.
const pendingSuffix = "\x00pending"

// pendingView returns the name of the pending view, which may be empty, and whether the state can
// have one.
func (e *incarnation) pendingView() (name string, has bool) {
	if pending, ok := e.entity.State().(engine.Pending); ok {
		return pending.PendingView(), true
	}
	return "", false
}

// wakeWatchers follows each change.
func (e *incarnation) wakeWatchers(a *actor.Ctx[message.Message]) {
	e.host.Waiters.Wake(a.Name())
	if view, has := e.pendingView(); has && view == "" {
		e.host.Waiters.Wake(a.Name() + pendingSuffix)
	}
}
