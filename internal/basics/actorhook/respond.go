package actorhook

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// ReplyTo makes a Reply that answers through r: routing packages attach it when they decode a request.
func ReplyTo[R any](r askstate.Responder[R]) actor.Reply[R] {
	d := &distant[R]{to: r}
	return Promise[R]{d, numberOfRemoteAsk(d.DeadlineOf(0))}.Reply()
}

// numberOfRemoteAsk returns the time until the deadline, or 0. A distant serves only one ask, so any number will do, and
// this one saves it a field.
func numberOfRemoteAsk(deadline time.Time, timed bool) uint64 {
	if !timed {
		return 0
	}
	return uint64(max(time.Until(deadline), 0))
}

// distant is the end of an asker elsewhere. It sees to it that its Responder is called once.
//
// It has 48 bytes. In an entity's size class of 64, its garbage would fragment their memory.
type distant[R any] struct {
	askstate.Progress
	to   askstate.Responder[R]
	hook atomic.Pointer[func()] // run at the end; nil for none, &finished afterwards
}

// finished is used only for its address.
var finished func()

// finish ends it; false if it had ended before.
func (d *distant[R]) finish() bool {
	hook := d.hook.Swap(&finished)
	if hook != nil && hook != &finished {
		(*hook)()
	}
	return hook != &finished
}

func (d *distant[R]) Answer(c context.Context, _ uint64, v R) error {
	if !d.finish() {
		actors.Lost(c, v, actor.ReasonLateReply)
		return nil
	}
	if err := d.to.Respond(v); err != nil {
		actors.Lost(c, v, actor.ReasonUnsentReply)
		return actors.Unsent(err)
	}
	return nil
}

func (d *distant[R]) Fail(c context.Context, _ uint64, err error) error {
	if !d.finish() {
		actors.Lost(c, err, actor.ReasonLateReply)
		return nil
	}
	if unable := d.to.Fail(err); unable != nil {
		actors.Lost(c, err, actor.ReasonUnsentReply)
		return actors.Unsent(unable)
	}
	return nil
}

// End ends it for somebody who is no actor: the responder itself tells the asker what cannot be sent, and nobody else waits.
func (d *distant[R]) End(_ uint64, v R, err error, answered bool) bool {
	if !d.finish() {
		return false
	}
	switch {
	case !answered:
		d.to.Reject(err)
	case err == nil:
		_ = d.to.Respond(v)
	default:
		_ = d.to.Fail(err)
	}
	return true
}

func (d *distant[R]) Open(uint64) bool { return d.hook.Load() != &finished }

func (d *distant[R]) OnEnd(_ uint64, f func()) {
	for old := d.hook.Load(); old != &finished; old = d.hook.Load() {
		all := f
		if old != nil {
			earlier := *old
			all = func() { earlier(); f() }
		}
		if d.hook.CompareAndSwap(old, &all) {
			return
		}
	}
	f()
}

func (d *distant[R]) DeadlineOf(uint64) (time.Time, bool) {
	if to, ok := d.to.(interface{ Deadline() (time.Time, bool) }); ok {
		return to.Deadline()
	}
	return time.Time{}, false
}

func (d *distant[R]) Responder() askstate.Responder[R] { return d.to }

func (d *distant[R]) Expired() bool {
	deadline, ok := d.DeadlineOf(0)
	return ok && time.Until(deadline) <= 0
}

func (d *distant[R]) TimeLimit(ask uint64) (time.Time, time.Duration) {
	deadline, _ := d.DeadlineOf(ask)
	return deadline, time.Duration(ask)
}

func (*distant[R]) Requeue(uint64) {} // the receipt of a remote ask records that

func (d *distant[R]) Drop(ask uint64, err error) {
	var none R
	d.End(ask, none, err, false)
}
