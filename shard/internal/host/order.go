package host

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// orders has, by entity, the charged messages that wait to be delivered by their keys; see shard.Type.Order.
type orders = map[string]*window.Order[message.Message]

// maxOrdered is how many messages of one entity wait for their order. Beyond it the first goes early.
const maxOrdered = 1000

// ordering is the part of a host that keeps its orders.
type ordering struct{ *Host }

// hold takes a message that must wait for its place, and reports whether it has. One that needs no
// place, that is late, or for which there is no room must be delivered at once.
func (h ordering) hold(m *message.Message) (isHeld bool) {
	r := h.registry
	if !r.HasOrder || m.IsOrdered {
		return false
	}
	key, ok := h.keyOf(m)
	if !ok {
		return false
	}
	if !h.makeRoom(m) {
		r.accounts.Counts.Add(message.DropLate)
		return false
	}
	ordered := *m
	ordered.IsOrdered = true
	o, until := h.orderOf(m.ID), time.Now().Add(r.OrderWithin)
	if !o.Add(key, until, ordered) {
		r.accounts.Refund(m)
		r.accounts.Counts.Add(message.DropLate)
		return false
	}
	if o.Len() > maxOrdered {
		h.release(o, time.Now())
	}
	r.orderDue.by(until, r.loop.Wake)
	return true
}

func (h ordering) orderOf(id string) *window.Order[message.Message] {
	if h.orders == nil {
		h.orders = orders{}
	}
	if h.orders[id] == nil {
		h.orders[id] = new(window.Order[message.Message])
	}
	return h.orders[id]
}

// makeRoom charges one more message of an entity. If there is no room, the held ones go early,
// because it would otherwise overtake them.
func (h ordering) makeRoom(next *message.Message) bool {
	for h.registry.accounts.Charge(next) != nil {
		o := h.orders[next.ID]
		if o == nil || o.Len() == 0 {
			return false
		}
		m, _ := o.Next(time.Now(), 0)
		delivery(h).resume(&m)
	}
	return true
}

// release delivers the messages of one entity that have waited long enough.
func (h ordering) release(o *window.Order[message.Message], now time.Time) {
	for m, ok := o.Next(now, maxOrdered); ok; m, ok = o.Next(now, maxOrdered) {
		delivery(h).resume(&m)
	}
}

// releaseDue does that for all entities, and sets the alarm for the rest.
func (h ordering) releaseDue(now time.Time) {
	r := h.registry
	for id, o := range h.orders { // in any order: entities are independent
		h.release(o, now)
		if at := o.Wake(); !at.IsZero() {
			r.orderDue.by(at, func() {})
		}
		if o.Over(now.Add(-r.OrderWithin)) {
			delete(h.orders, id)
		}
	}
}

// takeAll removes all held messages, which the next host puts in order again.
func (h ordering) takeAll() (all []message.Message) {
	for _, id := range sorting.Keys(h.orders) {
		for _, m := range h.orders[id].Take() {
			m.IsOrdered = false
			all = append(all, m)
		}
	}
	h.orders = nil
	return all
}

// keyOf returns a message's key. One for which the user's function panics has none. It may come from
// anywhere, and must not end this process and then those of the next owners.
func (h ordering) keyOf(m *message.Message) (key int64, ok bool) {
	defer func() {
		if cause := recover(); cause != nil {
			accounts := h.registry.accounts
			accounts.Counts.Add(message.DropLate)
			accounts.Warnings.Warn("Type.Order panics; the message is handled at once", "order panics",
				slog.String("to", accounts.Describe(m.ID)), slog.Any("panic", cause))
		}
	}()
	return m.Body.OrderKey()
}

// An alarm keeps the earliest of several times. It is safe for concurrent use.
type alarm struct {
	origin time.Time
	at     atomic.Int64 // the monotonic time since origin; 0 for none
}

// next returns that time, or zero.
func (a *alarm) next() time.Time {
	if at := a.at.Load(); at != 0 {
		return a.origin.Add(time.Duration(at))
	}
	return time.Time{}
}

// by sets the alarm to t and calls changed, unless it is already due by then.
func (a *alarm) by(t time.Time, changed func()) {
	at := int64(max(t.Sub(a.origin), 1))
	for old := a.at.Load(); old == 0 || at < old; old = a.at.Load() {
		if a.at.CompareAndSwap(old, at) {
			changed()
			return
		}
	}
}
