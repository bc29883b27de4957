package host

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// An Ending says how an incarnation has stopped.
type Ending struct {
	// Mailbox has the messages that it has not handled, except one that has made it fail, and shard.Type.Stop.
	Mailbox  []actor.Leftover[message.Body]
	LeftStop bool // it has not handled shard.Type.Stop
	Reason   actor.StopReason
	Err      error
}

// isUnprompted reports whether an entity would certainly have ended even if its shard had stayed. One
// that stops itself may do so because of the stop message, unless it has left that unhandled.
func (end Ending) isUnprompted(hasStop bool) bool {
	return end.Reason == actor.Passivated || end.Reason == actor.Finished && (end.LeftStop || !hasStop)
}

// Ended takes the end of an incarnation, and decides what follows: the next incarnation, now or after a
// delay, the entity's removal, or the move of its messages to the backlog. It takes the lock.
func (e *Entity) Ended(end Ending) {
	h := e.host
	r := h.registry
	h.owner.Lock()
	defer h.owner.Unlock()
	limiters(r.Limiters).leave(e)
	r.recovery.Done(e)
	waiting := message.QueueOf(e.unhandled(end.Mailbox, end.Err))
	if end.Reason == actor.Failed && !e.hasStarted && h.State() != Lost {
		restarting{h}.startFailed(e, &waiting, fmt.Errorf("start entity %s: %w", r.accounts.Describe(e.id), end.Err))
	} else {
		h.failures.forgetWaits(e.id)
	}
	switch {
	case !h.IsRunning():
		if h.memory != nil && waiting.Len() == 0 && end.isUnprompted(r.HasStop) && !r.hasEnded.Load() {
			remembering{h}.erase(e.id)
		}
		h.remove(e)
		h.backlog.Push(waiting.Take()...)
		h.progress()
	case end.Reason == actor.Failed, e.isAlways:
		restarting{h}.backOff(e, waiting.Take())
	case h.memory != nil:
		remembering{h}.forget(e, waiting)
	case waiting.Len() == 0:
		e.become(life.None)
		h.remove(e)
	default:
		e.become(life.None)
		delivery{h}.succeed(e, waiting.Take())
	}
}

// restarting is the part of a host that handles the failures of entities.
type restarting struct{ *Host }

// startFailed drops the messages that do not wait for the next attempt to start e. Those are asks, whose
// callers learn the cause at once, and tells that have waited for shard.Type.DeliverWithin.
func (h restarting) startFailed(e *Entity, waiting *message.Queue, cause error) {
	r, now := h.registry, time.Now()
	asks := waiting.TakeOut(func(m *message.Message) bool { return m.IsAsk() && !m.Tracker().Started() })
	h.failures.record(e.id, cause, now)
	r.accounts.DropCharged(message.DropStart, cause, asks...)
	overdue := h.failures.overdue(e.id, waiting.Len(), now.Add(-r.DeliverWithin), now)
	all := waiting.Take()
	r.accounts.DropCharged(message.DropStart, cause, all[:overdue]...)
	*waiting = message.QueueOf(all[overdue:])
}

// backOff schedules the restart of a failed entity, or removes it if nothing needs it.
func (h restarting) backOff(e *Entity, waiting []message.Message) {
	r := h.registry
	wouldSpin := !e.hasStarted && len(waiting) > 0 // a failed Start consumes no message
	isDelayed := !r.Backoff.OnlyStarts || wouldSpin
	if isDelayed {
		r.backoffs.begin(e.id)
	}
	r.loop.Wake()
	if isDelayed && r.Backoff.Wakes && len(waiting) > 0 && !wouldSpin {
		r.backoffs.end(e.id)
		isDelayed = false
	}
	restartsUnasked := e.isAlways || h.memory != nil
	switch {
	case !restartsUnasked && len(waiting) == 0:
		e.become(life.None)
		h.remove(e)
	case isDelayed:
		e.become(life.WaitingForRestart)
		e.pending.Load().wait = message.QueueOf(waiting)
	default:
		e.become(life.WaitingForRestart)
		delivery(h).succeed(e, waiting)
	}
}
