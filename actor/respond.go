package actor

import (
	"context"
	"sync/atomic"
	"time"
)

// Responder sends the reply to one remote request. It is extension API. At most one of its methods
// is called, once. An error means that the reply could not be sent. An optional Deadline method,
// like a context's, returns the caller's deadline.
type Responder[R any] interface {
	// Respond sends the recipient's result.
	Respond(v R) error
	// Fail sends the error that the recipient has answered.
	Fail(err error) error
	// Reject reports that the recipient will not answer. The [Fate] of err is the request's.
	Reject(err error)
}

// ReplyTo makes a Reply that answers through r: routing packages attach it when they decode a request.
func ReplyTo[R any](r Responder[R]) Reply[R] {
	d := &distant[R]{to: r}
	return Reply[R]{d, numberOfRemoteAsk(d.deadlineOf(0))}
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
	progress
	to   Responder[R]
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

func (d *distant[R]) answer(c context.Context, _ uint64, v R) error {
	if !d.finish() {
		lost(c, nil, v, ReasonLateReply)
		return nil
	}
	if err := d.to.Respond(v); err != nil {
		lost(c, nil, v, ReasonUnsentReply)
		return &unsent{err}
	}
	return nil
}

func (d *distant[R]) fail(c context.Context, _ uint64, err error) error {
	if !d.finish() {
		lost(c, nil, err, ReasonLateReply)
		return nil
	}
	if unable := d.to.Fail(err); unable != nil {
		lost(c, nil, err, ReasonUnsentReply)
		return &unsent{unable}
	}
	return nil
}

// end ends it for somebody who is no actor: the responder itself tells the asker what cannot be sent, and nobody else waits.
func (d *distant[R]) end(_ uint64, v R, err error, answered bool) bool {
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

func (d *distant[R]) open(uint64) bool { return d.hook.Load() != &finished }

func (d *distant[R]) onEnd(_ uint64, f func()) {
	for old := d.hook.Load(); old != &finished; old = d.hook.Load() {
		all := f
		if old != nil {
			all = after(*old, f)
		}
		if d.hook.CompareAndSwap(old, &all) {
			return
		}
	}
	f()
}

// after gives a function that runs both, the first one if there is one.
func after(first, then func()) func() {
	if first == nil {
		return then
	}
	return func() { first(); then() }
}

func (d *distant[R]) deadlineOf(uint64) (time.Time, bool) {
	if to, ok := d.to.(interface{ Deadline() (time.Time, bool) }); ok {
		return to.Deadline()
	}
	return time.Time{}, false
}

func (d *distant[R]) responder() Responder[R] { return d.to }
