package channel

import "sync"

// A Hold keeps the channels of a set from waking their writers, while more records are about to come.
// A write costs as much as a dozen small calls, so fewer and larger batches pay.
//
// Only the latest hold of a set takes channels. A hold that ends while a later one lasts passes its
// channels on, because that one would soon write to them again. It does not pass on those that it has
// inherited, so a channel waits for two holds at most, however many follow. It also waits no longer than
// ackAfter, because the holder may be blocked in a codec.
type Hold struct {
	set *Set

	mu         sync.Mutex
	held       []*Channel
	inherited  []*Channel     // from earlier holds
	room       [2][4]*Channel // the first memory of both
	isReleased bool
}

// Begin makes h the hold of a set. Release must follow soon.
func (h *Hold) Begin(s *Set) {
	h.set, h.held, h.inherited = s, h.room[0][:0], h.room[1][:0]
	s.hold.Store(h)
}

// keep takes a channel that has output, and reports false if it is too late for that.
func (h *Hold) keep(c *Channel) (isKept bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isReleased {
		h.held = append(h.held, c)
	}
	return !h.isReleased
}

// inherit is keep for the channels of an earlier hold.
func (h *Hold) inherit(channels []*Channel) (areKept bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isReleased {
		h.inherited = append(h.inherited, channels...)
	}
	return !h.isReleased
}

// Release has the output of the held channels sent.
func (h *Hold) Release() {
	h.set.hold.CompareAndSwap(h, (*Hold)(nil))
	h.mu.Lock()
	h.isReleased = true
	h.mu.Unlock()
	for _, c := range h.inherited {
		c.endHold()
	}
	later, _ := h.set.hold.Load().(*Hold)
	if isPassedOn := later != nil && later.inherit(h.held); isPassedOn {
		return
	}
	for _, c := range h.held {
		c.endHold()
	}
}
