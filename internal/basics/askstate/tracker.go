// Package askstate has the state of a pending ask, which package actor shares with the packages that route messages.
//
// The hot paths of package actor use its fields instead of accessors. They are generic, so an application compiles them,
// and the compiler may not inline a function of a package that the application does not import.
package askstate

import (
	"sync/atomic"
	"time"
)

// A Stage is the last known position of a request. The values are transmitted, and actor.Stage shows them to users.
type Stage uint8

// The stages. Package actor documents them.
const (
	StageUnknown Stage = iota
	StageQueued
	StageRunning
	StageNoReply
	StageUnreachable
)

// Progress is the state of an ask that both its asker and its recipient update.
type Progress struct {
	stage     atomic.Uint64           // the ask's number plus a Stage below StageUnreachable
	Abandoned atomic.Uint64           // the ask's number plus one, once its context has ended
	Asker     atomic.Pointer[Monitor] // nil unless a managed actor asks
}

// Tracking implements [Tracked].
func (p *Progress) Tracking() *Progress { return p }

// Tracked is the part of an Answerer that does not depend on the reply type.
type Tracked interface {
	Tracking() *Progress
	// Expired reports whether the deadline of a remote asker has passed. now is as for [Left].
	Expired(now time.Time) bool
	// OnEnd registers f to run once when the ask ends, or runs it at once if it has ended.
	OnEnd(ask uint64, f func())
	// Drop fails the ask if it is still open.
	Drop(ask uint64, err error)
	// TimeLimit returns the ask's deadline, or zero, and the time that was left of it when the ask arrived on this node.
	TimeLimit(ask uint64) (deadline time.Time, limit time.Duration)
	// Requeue records that an entity has begun the ask, and has left it to its next incarnation.
	Requeue(ask uint64)
}

// A Tracker follows the ask in one message.
// The zero Tracker stands for a message without an ask. All methods are safe for concurrent use.
type Tracker struct {
	To  Tracked
	Ask uint64 // the number of the ask
}

// IsZero reports whether the message has no ask.
func (t Tracker) IsZero() bool { return t.To == nil }

// Stage returns the furthest stage recorded. An ask that has long ended is at StageNoReply.
func (t Tracker) Stage() Stage {
	if t.To == nil {
		return StageUnknown
	}
	return Stage(min(max(t.To.Tracking().stage.Load(), t.Ask)-t.Ask, uint64(StageNoReply)))
}

// Started reports whether a handler has received the ask. A message that carries a started ask was
// stashed or forwarded, and may be the second half of work that has begun.
func (t Tracker) Started() bool { return t.Stage() >= StageRunning }

// Advance records that the ask has reached s, at most StageNoReply. Stages never go back.
func (t Tracker) Advance(s Stage) {
	if t.To == nil {
		return
	}
	stage, next := &t.To.Tracking().stage, t.Ask+uint64(min(s, StageNoReply))
	for old := stage.Load(); old < next && !stage.CompareAndSwap(old, next); {
		old = stage.Load()
	}
}

// Abandon records that the asker no longer waits.
func (t Tracker) Abandon() {
	if t.To != nil {
		t.To.Tracking().Abandoned.Store(t.Ask + 1)
	}
}

// Abandoned reports whether the ask is known to have expired or been cancelled.
func (t Tracker) Abandoned() bool { return t.abandonedAt(time.Time{}) }

func (t Tracker) abandonedAt(now time.Time) bool {
	return t.To != nil && (t.Cancelled() || t.To.Expired(now))
}

// Left returns the time from now until a deadline. It reads the clock if now is zero.
func Left(deadline, now time.Time) time.Duration {
	if now.IsZero() {
		return time.Until(deadline)
	}
	return deadline.Sub(now)
}

// Skippable reports whether the ask was abandoned before any handler received it.
func (t Tracker) Skippable() bool { return t.SkippableAt(time.Time{}) }

// SkippableAt is Skippable for a caller that may know the time; see [Left].
func (t Tracker) SkippableAt(now time.Time) bool { return t.abandonedAt(now) && !t.Started() }

// remoteAsker stands for a managed actor on another node.
var remoteAsker Monitor

// SetManagedAsker records that a managed actor on another node waits for the reply.
func (t Tracker) SetManagedAsker() {
	if t.To != nil {
		t.To.Tracking().Asker.Store(&remoteAsker)
	}
}

// Asker reports whether a managed actor (see actor.NewCell) or one of its children made the ask, and
// whether that actor is known to be draining.
func (t Tracker) Asker() (managed, draining bool) {
	if t.To == nil {
		return false, false
	}
	m := t.To.Tracking().Asker.Load()
	return m != nil, m != nil && m.Flags.Load()&FlagDraining != 0
}

// WaitedAt returns how long ago the ask has arrived on this node. ok is false unless it has a deadline.
// now is as for [Left].
func (t Tracker) WaitedAt(now time.Time) (_ time.Duration, ok bool) {
	if t.IsZero() {
		return 0, false
	}
	deadline, limit := t.To.TimeLimit(t.Ask)
	if deadline.IsZero() {
		return 0, false
	}
	return limit - Left(deadline, now), true
}

// Cancelled reports whether [Tracker.Abandon] was called. It panics for the zero Tracker, like the methods below.
func (t Tracker) Cancelled() bool { return t.To.Tracking().Abandoned.Load() == t.Ask+1 }

// Drop fails the ask if it is still open.
func (t Tracker) Drop(err error) { t.To.Drop(t.Ask, err) }

// Requeue records that an entity has begun the ask, and has left it to its next incarnation.
func (t Tracker) Requeue() { t.To.Requeue(t.Ask) }

// TimeLimit returns the ask's deadline, or zero, and the time that was left of it when the ask arrived on this node.
func (t Tracker) TimeLimit() (deadline time.Time, limit time.Duration) { return t.To.TimeLimit(t.Ask) }
