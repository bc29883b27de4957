package shard

import (
	"maps"
	"slices"
	"time"
)

// holdBackFor limits a [holdback], so that a handler that ignores its cancellation does not cut this node off from
// the entity's next instance. It is the time after which a drain reports entities as slow to stop.
const holdBackFor = slowAfter

// A holdback keeps a node's messages in order after the node has lost a shard without a handoff.
//
// The route can then lead to the next owner before a cancelled handler has returned here. That entity's mailbox is
// out of reach until it has, and may have the only copies of this node's messages. Later messages to the entity
// therefore wait here, while those to the shard's other entities go on. The slot's lock guards it.
//
// Invariant: each waiting message is charged, and is newer than the mailbox of its entity and older than the
// route's buffer. It therefore leaves through the route's backlog.
type holdback struct {
	until   time.Time         // zero until the shard is lost
	waiting map[string]*queue // by entity; nil unless messages are being held back
}

// begin starts to hold messages back, unless it has done so before.
func (b *holdback) begin(now time.Time) {
	if b.until.IsZero() {
		b.until, b.waiting = now.Add(holdBackFor), map[string]*queue{}
	}
}

func (b *holdback) isActive() bool { return b.waiting != nil }

func (b *holdback) isDue(now time.Time) bool { return b.isActive() && !now.Before(b.until) }

// queueOf returns the queue of an entity. The holdback must be active.
func (b *holdback) queueOf(id string) *queue {
	if b.waiting[id] == nil {
		b.waiting[id] = new(queue)
	}
	return b.waiting[id]
}

// take removes and returns the messages of an entity.
func (b *holdback) take(id string) []message {
	q := b.waiting[id]
	if q == nil {
		return nil
	}
	delete(b.waiting, id)
	return q.take()
}

// end stops holding messages back, and returns all that wait.
func (b *holdback) end() (all []message) {
	for _, id := range slices.Sorted(maps.Keys(b.waiting)) {
		all = append(all, b.take(id)...)
	}
	b.waiting = nil
	return all
}

func (b *holdback) len() (n int) {
	for _, q := range b.waiting {
		n += q.len()
	}
	return n
}
