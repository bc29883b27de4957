package actor

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// A selfMessage is a message that an actor has arranged for itself: a timer's tick, the termination
// notice of a watch, or the result of a task. It passes through the mailbox like any other, which keeps
// the order. It is checked when its turn comes, so one that was cancelled meanwhile, or that belongs to an
// earlier incarnation, never reaches the behavior.
//
// The runner owns it, except that a task sets msg and err before it posts its result.
type selfMessage[M any] struct {
	of      *Ctx[M] // the incarnation that waits for it
	msg     M
	ask     askstate.Tracker // of a result: the ask whose handler has begun the task, if any
	unwatch func()           // of a termination notice: ends the watch; nil if the notice was posted at once
	err     error            // of a result: the task's panic or error, which fails the actor

	timer  *time.Timer   // nil unless it is a tick
	key    string        // counts only with isKeyed, because the empty key is a valid one
	period time.Duration // positive for a ticker
	due    time.Duration // of a ticker's next tick, by cell.Runtime.Now

	isKeyed     bool
	isCancelled bool
	isResult    bool

	older, newer *selfMessage[M] // the neighbors in an awaited
}

// Handled lets a selfMessage take the place of a receipt in its slot.
func (*selfMessage[M]) Handled() {}

// awaited lists the timers and watches of an incarnation, so that they can be cancelled. Results are not
// listed, because a task cannot be withdrawn. The runner owns it.
type awaited[M any] struct {
	newest *selfMessage[M]
	length int
	index  map[string]*selfMessage[M] // has all keyed entries; nil until length first exceeds maxUnindexed
}

// maxUnindexed is the length up to which a key is found by a search. Most actors have at most one timer,
// and a map for it would more than double its memory.
const maxUnindexed = 8

func (a *awaited[M]) add(own *selfMessage[M]) {
	if older := a.newest; older != nil {
		own.older, older.newer = older, own
	}
	a.newest = own
	a.length++
	switch {
	case a.index != nil && own.isKeyed:
		a.index[own.key] = own
	case a.index == nil && a.length > maxUnindexed:
		a.index = make(map[string]*selfMessage[M], 2*maxUnindexed)
		for one := a.newest; one != nil; one = one.older {
			if one.isKeyed {
				a.index[one.key] = one
			}
		}
	}
}

func (a *awaited[M]) remove(own *selfMessage[M]) {
	if own.older != nil {
		own.older.newer = own.newer
	}
	if own.newer != nil {
		own.newer.older = own.older
	} else {
		a.newest = own.older
	}
	own.older, own.newer = nil, nil
	a.length--
	if own.isKeyed {
		delete(a.index, own.key)
	}
}

// find returns the entry with a key, or nil.
func (a *awaited[M]) find(key string) *selfMessage[M] {
	if a.index != nil {
		return a.index[key]
	}
	for own := a.newest; own != nil; own = own.older {
		if own.isKeyed && own.key == key {
			return own
		}
	}
	return nil
}

// cancel ends a timer or a watch. If its message is already in the mailbox, it is discarded at its turn.
func (a *awaited[M]) cancel(own *selfMessage[M]) {
	own.isCancelled = true
	if own.timer != nil {
		own.timer.Stop()
	}
	if own.unwatch != nil {
		own.unwatch()
	}
	a.remove(own)
}

func (a *awaited[M]) cancelAll() {
	for a.newest != nil {
		a.cancel(a.newest)
	}
}

// A timerListener is a [Door] that warns of the named timers which a passivation ends.
type timerListener interface{ TimerLost(name string) }

// reportTimers passes the keys of all timers to a door that is a timerListener.
func (a *awaited[M]) reportTimers(door any) {
	listener, listens := door.(timerListener)
	for own := a.newest; own != nil && listens; own = own.older {
		if own.isKeyed {
			listener.TimerLost(own.key)
		}
	}
}

// admitSelfMessage reports whether own, whose turn has come, is to be handled, and then puts its message into s.
func (r *runner[M]) admitSelfMessage(s *slot[M], own *selfMessage[M]) bool {
	switch {
	case own.of != r.ctx && own.isResult:
		r.dropResult(own, ReasonRestarted)
		return false
	case own.of != r.ctx || own.isCancelled:
		return false
	case own.err != nil:
		r.cell().needExtras().failure = own.err
		return false
	case own.period > 0: // The next tick is set only now, so that at most one is in the mailbox.
		now := r.core.Runtime().Now()
		wait := own.period - (now-own.due)%own.period
		own.due = now + wait
		own.timer.Reset(wait)
	case !own.isResult:
		r.extras.awaited.remove(own)
	}
	s.m, s.receipt = own.msg, nil
	return true
}

// dropResult disposes of the result of a task whose incarnation has ended.
func (r *runner[M]) dropResult(own *selfMessage[M], reason Reason) {
	if own.ask.Stage() == askstate.StageNoReply { // Its handler has left the reply to this result.
		own.ask.Drop(withFate(ErrNoReply, Handled))
	}
	if own.err != nil {
		r.cell().logger().Error("actor's Go function failed", attributes(own.err)...)
		return
	}
	drop(&r.core, own.msg, reason, ErrNoReply)
}
