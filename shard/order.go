package shard

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
)

// orders are what waits on a shard's owner to be put in order, by entity. The
// slot's lock guards it.
type orders = map[string]*window.Order[message]

// inOrder holds a message that has to wait for its place. One that needs none, that is
// late or for which there is no room is handled at once.
func (h *host) inOrder(p *message) (held bool) {
	r := h.s.r
	if !r.typ.hasOrder || p.inOrder {
		return false
	}
	key, ok := r.keyOf(p)
	switch {
	case !ok:
		return false
	case !h.makeRoom(p):
		r.drops.Add(control.DropLate)
		return false
	}
	ordered := *p
	ordered.inOrder = true
	o, known := h.orders[p.id]
	if !known {
		o = new(window.Order[message])
		setIn(&h.orders, p.id, o)
	}
	until := time.Now().Add(r.typ.OrderWithin)
	if !o.Add(key, until, ordered) {
		r.refund(p)
		r.drops.Add(control.DropLate)
		return false
	}
	if o.Len() > maxHeld {
		h.releaseInOrder(o, time.Now())
	}
	r.orderDue.by(until, r.control.Wake)
	return true
}

// makeRoom takes a place for one more message of an entity. If there is none, those
// that are held go before their time, or it would overtake them.
func (h *host) makeRoom(next *message) bool {
	for h.s.r.charge(next) != nil {
		o := h.orders[next.id]
		if o == nil || o.Len() == 0 {
			return false
		}
		p, _ := o.Next(time.Now(), 0)
		h.resume(&p)
	}
	return true
}

// releaseInOrder delivers what has waited long enough.
func (h *host) releaseInOrder(o *window.Order[message], now time.Time) {
	for p, ok := o.Next(now, maxHeld); ok; p, ok = o.Next(now, maxHeld) {
		h.resume(&p)
	}
}

// unordered empties what waits when the shard ends here: the next home puts it in
// order again.
func (h *host) unordered() (all []message) {
	for _, id := range sorting.Keys(h.orders) {
		for _, p := range h.orders[id].Take() {
			p.inOrder = false
			all = append(all, p)
		}
	}
	h.orders = nil
	return all
}

// keyOf asks for a message's key. One for which Order panics has none: it may come
// from anywhere, and must not end this process and then those of the next owners.
func (r *router) keyOf(p *message) (key int64, ok bool) {
	defer func() {
		if cause := recover(); cause != nil {
			r.drops.Add(control.DropLate)
			r.warnings.Warn("Type.Order panics; the message is handled at once", "order panics",
				slog.String("to", r.Describe(p.id)), slog.Any("panic", cause))
		}
	}()
	return p.body.orderKey()
}

// releaseDue delivers the messages of all entities that have waited long enough, and sets the alarm for
// the rest. Only the control loop calls it.
func (h *host) releaseDue(now time.Time) {
	for id, o := range h.orders { // in any order: entities are independent
		h.releaseInOrder(o, now)
		if at := o.Wake(); !at.IsZero() {
			h.s.r.orderDue.by(at, func() {})
		}
		if o.Over(now.Add(-h.s.r.typ.OrderWithin)) {
			delete(h.orders, id)
		}
	}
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
