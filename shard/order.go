package shard

import (
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/window"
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
		r.drops.Add(DropLate)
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
		r.drops.Add(DropLate)
		return false
	}
	if o.Len() > maxHeld {
		h.releaseInOrder(o, time.Now())
	}
	r.orderDue.by(r.since(until), r.control.Wake)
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
	for _, id := range slices.Sorted(maps.Keys(h.orders)) {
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
			r.drops.Add(DropLate)
			r.warnings.Warn("Type.Order panics; the message is handled at once", "order panics",
				slog.String("to", r.Describe(p.id)), slog.Any("panic", cause))
		}
	}()
	return p.body.orderKey()
}

// releaseInOrder goes through all shards.
func (r *router) releaseInOrder(now time.Time) {
	r.orderDue.at.Store(0)
	for s := range r.lockedSlots {
		if next := s.releaseInOrderLocked(now); !next.IsZero() {
			r.orderDue.by(r.since(next), func() {})
		}
	}
}

// since is a time as it is counted from the start of the type here: steadily.
func (r *router) since(t time.Time) int64 { return int64(max(t.Sub(r.began), 1)) }

// An alarm is the earliest of several times; 0 for none.
type alarm struct{ at atomic.Int64 }

// by sets it to a time that is earlier, and tells of it.
func (a *alarm) by(at int64, tell func()) {
	for {
		old := a.at.Load()
		if old != 0 && old <= at {
			return
		}
		if a.at.CompareAndSwap(old, at) {
			tell()
			return
		}
	}
}
