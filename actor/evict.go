package actor

import (
	"slices"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A managed cell can lose its queued messages to its routing package while a handler runs. Three
// rules make that safe without a lock for each message:
//
//   - The runner claims each message in its hand with an atomic operation, and Evict claims the rest.
//   - Cell.hand, the stash and the backlog of a curtailed cell change only under the cell's mutex.
//   - A chunk is recycled only after it has left the hand, so Evict never reads a reused one.

// Evict implements [extension.Cell].
func (v cellView[M]) Evict() (left []extension.Message, isEnding bool) {
	c := v.cell
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase >= ended {
		return nil, true
	}
	c.closeLocked()
	for _, s := range c.takeQueuedLocked() {
		if s.note() == nil {
			left = append(left, extension.Message{Value: s.m, Receipt: s.with})
		} else { // the actor's own messages end with it
			c.box.push(c.kind.chunks, s.m, s.with)
		}
	}
	return left, false
}

// takeQueuedLocked removes and returns all messages that the actor has not begun, oldest first.
func (c *Cell[M]) takeQueuedLocked() (all []slot[M]) {
	if c.own != nil {
		all, c.own.stash = c.own.stash, nil
	}
	inHand := c.hand.claimAll()
	switch b := c.skipped(); {
	case b == nil:
		all = append(all, inHand...)
	case c.hand != nil && &c.hand.slots[0] == b.released: // it was the first of the backlog
		all, b.slots = slices.Concat(all, inHand, b.slots), nil
	default:
		all, b.slots = slices.Concat(all, b.slots, inHand), nil
	}
	all = append(all, c.box.first.claimAll()...)
	c.box, c.waiting = mailbox[M]{}, 0
	return all
}

// claim is next for a managed cell. It passes the messages to a backlog unless that is nil. It leaves
// the last chunk in hand, for fetch to recycle under the lock that it takes anyway.
func (c *Cell[M]) claim(b *backlog[M]) (s *slot[M]) {
	for k := c.hand; k != nil; k = c.hand {
		if b == nil {
			s = k.claim()
		} else {
			s = c.claimUnskipped(k, b)
		}
		if s != nil || k.next == nil {
			return s
		}
		c.mu.Lock()
		c.hand = k.next
		c.mu.Unlock()
		c.kind.chunks.put(k)
	}
	return nil
}

// claimUnskipped moves a chunk's messages to the backlog, up to one that a curtailed cell handles.
// The lock keeps Evict from missing a message on its way there.
func (c *Cell[M]) claimUnskipped(k *chunk[M], b *backlog[M]) *slot[M] {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := k.claim(); s != nil; s = k.claim() {
		if s.note() != nil || s == b.released {
			return s
		}
		b.slots = append(b.slots, *s)
	}
	return nil
}

// claim takes the next message, or returns nil.
func (k *chunk[M]) claim() *slot[M] {
	if k.isSpent() {
		return nil
	}
	if end := atomic.AddInt32(&k.r, 1); end <= k.w {
		return &k.slots[end-1]
	}
	return nil
}

// needsFetch reports whether no message is left in hand.
func (c *Cell[M]) needsFetch() bool { return c.hand == nil || c.hand.next == nil && c.hand.isSpent() }

func (k *chunk[M]) isSpent() bool { return atomic.LoadInt32(&k.r) >= k.w }

// claimAll takes the remaining messages of k, which may be nil, and of the chunks behind it.
func (k *chunk[M]) claimAll() (all []slot[M]) {
	for ; k != nil; k = k.next {
		first := min(atomic.SwapInt32(&k.r, k.w), k.w)
		all = append(all, k.slots[first:k.w]...)
	}
	return all
}
