package outbound

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// liveness is a route's state for giving messages up. Type.DeliverWithin limits silence and not
// waiting: a message may wait for as long as its shard shows signs of life.
type liveness struct {
	lastSign time.Time

	// These find stranded messages. When the last hosts leave together, their shards stop without a
	// new home. A leave must not wait for the messages to those shards, nor must an entity that has
	// sent an ask to one.
	isOwnerless  bool   // the shard had no staying owner at the last check
	seenSerial   uint64 // the last message that was sent before that check
	strandedUpto uint64 // the same for the check before it
}

// Alive records a sign of life other than an owner's acknowledgement, such as a handoff within its timeouts.
func (r *Route) Alive(now time.Time) { r.liveness.lastSign = now }

// Beat gives up the messages that have waited too long. With ping, it also makes an owner that has
// open messages show that it is alive.
func (r *Route) Beat(now time.Time, ping bool) {
	r.out.inspect(func(w *window) {
		if w.first == nil {
			return
		}
		if w.counts[open] > 0 && !w.isLost && !w.peer.isGone() {
			r.liveness.lastSign = timing.Later(r.liveness.lastSign, now.Add(-w.stream.Silence(now)))
		}
		for m := w.last; m != nil && m.Since.IsZero(); m = m.prev {
			m.Since = now
		}
		if ping {
			w.stream.Ping()
		}
	})
	limit := now.Add(-r.out.sender.DeliverWithin)
	if r.liveness.lastSign.After(limit) {
		return
	}
	overdue := r.out.takeOut(func(m *Pending) bool { return m.state != handled && !m.Since.IsZero() && !m.Since.After(limit) })
	r.giveUp(overdue, func(err error) error { return err })
}

// giveUp drops messages that were taken out of the window.
func (r *Route) giveUp(all []*Pending, wrap func(error) error) {
	accounts := r.out.sender.Accounts
	for _, p := range all {
		wasOpen := p.state == open
		m := p.Extract()
		if wasOpen {
			accounts.DropCharged(message.DropUnconfirmed, wrap(message.ErrUnconfirmed), m)
		} else {
			accounts.DropUndelivered(wrap, m)
		}
	}
}

// Expire drops the queued asks that nobody awaits any more and, if the shard is silent, the queued
// messages that have waited too long. A message's wait counts from the first call that sees it.
func (r *Route) Expire(now time.Time) {
	accounts := r.out.sender.Accounts
	r.recalled.Stamp(now)
	r.backlog.Stamp(now)
	r.Buffer.Stamp(now)
	accounts.DropCharged(message.DropExpired, context.DeadlineExceeded, r.takeQueued(func(m *message.Message) bool { return m.IsExpired(now) })...)
	if limit := now.Add(-r.out.sender.DeliverWithin); !r.liveness.lastSign.After(limit) {
		overdue := r.takeQueued(func(m *message.Message) bool { return m.Since.Before(limit) })
		accounts.DropUndelivered(func(err error) error { return err }, overdue...)
	}
}

// Strand records whether the shard lacks a staying owner. From the second such check in a row, it
// fails the asks that no owner will handle. Tells are kept, because another node may take custody of them.
func (r *Route) Strand(isOwnerless bool) {
	l := &r.liveness
	wasOwnerless := l.isOwnerless
	if !isOwnerless {
		l.isOwnerless, l.seenSerial, l.strandedUpto = false, 0, 0
		return
	}
	l.isOwnerless, l.seenSerial, l.strandedUpto = true, r.LastSerial(), l.seenSerial
	wrap := func(err error) error { return fmt.Errorf("all hosts are leaving: %w", err) }
	r.giveUp(r.out.takeOut(func(m *Pending) bool { return m.Ask != nil && m.state != handled && l.isStranded(&m.Message) }), wrap)
	if wasOwnerless {
		r.out.sender.Accounts.DropUndelivered(wrap, r.takeQueued((*message.Message).IsAsk)...)
	}
}

func (l *liveness) isStranded(m *message.Message) bool {
	return m.Serial <= l.strandedUpto && !m.Tracker().Started()
}

// LastSerial returns a mark for IsSettled.
func (r *Route) LastSerial() uint64 { return r.out.numbers.Load() }

// IsSettled reports whether none of the messages that were sent before a mark is still worth waiting for.
func (r *Route) IsSettled(mark uint64) bool {
	isAwaited := func(m *message.Message) bool {
		return m.Serial <= mark && !r.liveness.isStranded(m) && !m.Tracker().Abandoned()
	}
	isSettled := true
	r.out.inspect(func(w *window) {
		for m := w.first; m != nil && isSettled; m = m.next {
			isSettled = m.state == handled || !isAwaited(&m.Message)
		}
	})
	for i := 0; i < r.recalled.Len() && isSettled; i++ {
		isSettled = !isAwaited(&r.recalled.All()[i])
	}
	return isSettled
}
