package running

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Schedule starts a timer, or with repeat a ticker, if the method succeeds. It takes over b.
func (c Ctx) Schedule(b *spec.Bound, timer string, d time.Duration, repeat bool) {
	if !c.Running() {
		c.warnOfLateUse("a timer")
		return
	}
	if repeat && d <= 0 {
		c.Fail(fmt.Errorf("timer %q: %w", timer, actor.ErrBadDuration))
	}
	c.Fail(b.Err)
	if b.Err == nil && b.Method.Type.Name != c.Site.Name {
		c.Fail(fmt.Errorf("%w: a timer of %s cannot call a method of %s", callerr.ErrUnknownMethod, c.Site.Name, b.Method.Type.Name))
	}
	b.Message.Timer, b.Message.Caller = true, c.Message.Caller
	c.OnSuccess(func() { // either fails only if the entity is stopping, which ends its timers
		c.Site.TimerSet(c.Actor.Name(), timer, d)
		c.Waiting.End(timer)
		if b.Method.Transaction {
			message.SetTimer(&b.Message, &message.Timer{Name: timer, Due: time.Now().Add(d), Repeats: repeat})
		}
		c.Timers.keep(timer, d, repeat, &b.Message)
		if repeat {
			_ = c.Actor.Every(timer, d, b.Message)
		} else {
			_ = c.Actor.Schedule(timer, max(d, 0), b.Message)
		}
	})
}

// Cancel stops a timer if the method succeeds.
func (c Ctx) Cancel(timer string) {
	if !c.Running() {
		c.warnOfLateUse("the cancellation of a timer")
		return
	}
	c.OnSuccess(func() {
		c.Actor.Cancel(timer)
		c.Waiting.End(timer)
		delete(c.Timers, timer)
	})
}

// KeptTimers mirrors the timers of an entity's actor, by name, so that they can follow the entity
// to another node. A nil map keeps nothing, and its methods do nothing.
type KeptTimers map[string]*keptTimer

type keptTimer struct {
	message message.Message // its Timer has the name and the next due time
	period  time.Duration   // 0 unless it is a ticker
	resumed bool            // it has moved here, and the actor has a timer only for its next tick
}

// A MovedTimer is a timer on its way to another node. It has the time that is left, because the
// clocks of two nodes may differ.
type MovedTimer struct {
	Name   []byte        `cbor:"1,keyasint"` // it need not be UTF-8
	Left   time.Duration `cbor:"2,keyasint"`
	Period time.Duration `cbor:"3,keyasint,omitempty"`
	Method string        `cbor:"4,keyasint"`
	Arg    []byte        `cbor:"5,keyasint,omitempty"`
	Caller []byte        `cbor:"6,keyasint,omitempty"`
}

// keep records a timer that is about to start, and marks its message.
func (all KeptTimers) keep(name string, d time.Duration, repeats bool, m *message.Message) {
	if all == nil {
		return
	}
	message.SetTimer(m, &message.Timer{Name: name, Due: time.Now().Add(d)})
	all[name] = &keptTimer{message: *m}
	if repeats {
		all[name].period = d
	}
}

// NoteFired precedes the handling of any message. If a timer has sent it, that is forgotten, or
// gets its next due time. A ticker that has moved here gets its period back with its first tick.
func (all KeptTimers) NoteFired(a *actor.Ctx[message.Message], m message.Message) {
	fired := message.TimerOf(&m)
	if fired == nil {
		return
	}
	switch t := all[fired.Name]; {
	case t == nil:
	case t.period == 0:
		delete(all, fired.Name)
	case t.resumed:
		all.keep(fired.Name, t.period, true, &m)
		_ = a.Every(fired.Name, t.period, m) // fails only if the entity is stopping
	default:
		fired.Due = time.Now().Add(t.period - time.Since(fired.Due)%t.period)
	}
}

// Pack returns the timers for a move, ordered by name.
func (all KeptTimers) Pack() (moved []MovedTimer) {
	for _, name := range sorting.Keys(all) {
		m := all[name].message
		moved = append(moved, MovedTimer{[]byte(name), max(time.Until(message.TimerOf(&m).Due), 0), all[name].period, m.Method, message.Argument(&m), m.Caller})
	}
	return moved
}

// Resume starts the timers that a move has brought.
func (all KeptTimers) Resume(a *actor.Ctx[message.Message], moved []MovedTimer) {
	if all == nil {
		return
	}
	for _, t := range moved {
		name, m := string(t.Name), message.Message{Method: t.Method, Arg: t.Arg, Caller: t.Caller, Timer: true}
		all.keep(name, t.Left, false, &m)
		all[name].period, all[name].resumed = t.Period, true
		_ = a.Schedule(name, t.Left, m) // fails only if the entity is stopping
	}
}
