package actorhook

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// ReplyTo makes a Reply that answers through r: routing packages attach it when they decode a request.
func ReplyTo[R any](r askstate.Responder[R]) actor.Reply[R] { return new(Distant[R]).Reply(r, r) }

// A Distant is the end of an asker elsewhere. It sees to it that its Responder is called once. A
// Responder can contain its Distant, which saves an allocation.
type Distant[R any] struct {
	askstate.Progress
	to       askstate.Responder[R]
	hook     atomic.Pointer[func()] // run at the end; nil for none, &finished afterwards
	deadline time.Time              // zero for none
}

// Reply prepares a zero Distant, and returns its only ask. The asker may have a deadline.
func (d *Distant[R]) Reply(to askstate.Responder[R], asker any) actor.Reply[R] {
	deadline, left := timeLimitOf(asker)
	return d.Begin(to, deadline, left).Reply()
}

// Begin is Reply for a known deadline, which may be zero. left is the time from the arrival until then.
// That becomes the number of the ask: any number would do, and this one saves a field.
func (d *Distant[R]) Begin(to askstate.Responder[R], deadline time.Time, left time.Duration) Promise[R] {
	d.to, d.deadline = to, deadline
	return Promise[R]{d, uint64(max(left, 0))}
}

// timeLimitOf uses one of two optional methods. Both results are zero without a deadline.
func timeLimitOf(asker any) (deadline time.Time, left time.Duration) {
	switch asker := asker.(type) {
	case interface {
		TimeLimit() (time.Time, time.Duration)
	}:
		return asker.TimeLimit()
	case interface{ Deadline() (time.Time, bool) }:
		if deadline, ok := asker.Deadline(); ok {
			return deadline, time.Until(deadline)
		}
	}
	return time.Time{}, 0
}

// finished is used only for its address.
var finished func()

// finish ends it; false if it had ended before.
func (d *Distant[R]) finish() bool {
	hook := d.hook.Swap(&finished)
	if hook != nil && hook != &finished {
		(*hook)()
	}
	return hook != &finished
}

// Answer implements [askstate.Answerer].
func (d *Distant[R]) Answer(c context.Context, _ uint64, v R) error {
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

// Fail implements [askstate.Answerer].
func (d *Distant[R]) Fail(c context.Context, _ uint64, err error) error {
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
func (d *Distant[R]) End(_ uint64, v R, err error, answered bool) bool {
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

// Open implements [askstate.Answerer].
func (d *Distant[R]) Open(uint64) bool { return d.hook.Load() != &finished }

// OnEnd implements [askstate.Tracked].
func (d *Distant[R]) OnEnd(_ uint64, f func()) {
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

// DeadlineOf implements [askstate.Answerer].
func (d *Distant[R]) DeadlineOf(uint64) (time.Time, bool) { return d.deadline, !d.deadline.IsZero() }

// Responder implements [askstate.Answerer].
func (d *Distant[R]) Responder() askstate.Responder[R] { return d.to }

// Expired implements [askstate.Tracked].
func (d *Distant[R]) Expired(now time.Time) bool {
	return !d.deadline.IsZero() && askstate.Left(d.deadline, now) <= 0
}

// TimeLimit implements [askstate.Tracked].
func (d *Distant[R]) TimeLimit(ask uint64) (time.Time, time.Duration) {
	return d.deadline, time.Duration(ask)
}

// Requeue does nothing, because the receipt of a remote ask records that.
func (*Distant[R]) Requeue(uint64) {}

// Drop implements [askstate.Tracked].
func (d *Distant[R]) Drop(ask uint64, err error) {
	var none R
	d.End(ask, none, err, false)
}
