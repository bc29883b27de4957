package entity

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// KeepTimers is [KeepOnMove] for a type whose timers and tickers follow too. Each keeps its argument, its caller and
// the time that it had left, so the move delays it. [OnActivate] runs afterwards, and can replace or cancel them.
func KeepTimers() Option { return func(o *settings) { o.keepOnMove, o.keepTimers = true, true } }

// keptTimers mirrors the timers of an entity's actor, by name. It is nil without KeepTimers.
type keptTimers map[string]*keptTimer

type keptTimer struct {
	message Message       // its timer has the name and the next due time
	period  time.Duration // 0 unless it is a ticker
	resumed bool          // it has moved, and the actor has a timer only for its next tick
}

type movedTimer struct {
	Name   []byte        `cbor:"1,keyasint"` // it need not be UTF-8
	Left   time.Duration `cbor:"2,keyasint"`
	Period time.Duration `cbor:"3,keyasint,omitempty"`
	Method string        `cbor:"4,keyasint"`
	Arg    []byte        `cbor:"5,keyasint,omitempty"`
	Caller []byte        `cbor:"6,keyasint,omitempty"`
}

// keepTimer records a timer that is about to start, and marks its message.
func keepTimer(all keptTimers, name string, d time.Duration, repeats bool, m *Message) {
	if all == nil {
		return
	}
	m.timer = &sourceTimer{name: name, due: time.Now().Add(d)}
	all[name] = &keptTimer{message: *m}
	if repeats {
		all[name].period = d
	}
}

// noteFired precedes the handling of any message.
func noteFired(all keptTimers, a *actor.Ctx[Message], m Message) {
	if m.timer == nil {
		return
	}
	switch t := all[m.timer.name]; {
	case t == nil:
	case t.period == 0:
		delete(all, m.timer.name)
	case t.resumed:
		keepTimer(all, m.timer.name, t.period, true, &m)
		_ = a.Every(m.timer.name, t.period, m) // fails only if the entity is stopping
	default:
		m.timer.due = time.Now().Add(t.period - time.Since(m.timer.due)%t.period)
	}
}

// packTimers sends the time left, because the clocks of two nodes may differ.
func packTimers(all keptTimers) (moved []movedTimer) {
	for _, name := range sorting.Keys(all) {
		m := all[name].message
		moved = append(moved, movedTimer{[]byte(name), max(time.Until(m.timer.due), 0), all[name].period, m.Method, m.argument(), m.Caller})
	}
	return moved
}

func resumeTimers(all keptTimers, a *actor.Ctx[Message], moved []movedTimer) {
	if all == nil {
		return
	}
	for _, t := range moved {
		name, m := string(t.Name), Message{Method: t.Method, Arg: t.Arg, Caller: t.Caller, Timer: true}
		keepTimer(all, name, t.Left, false, &m)
		all[name].period, all[name].resumed = t.Period, true
		_ = a.Schedule(name, t.Left, m) // fails only if the entity is stopping
	}
}
