package actor

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A mailbox is a list of chunks, which the core's mutex guards. Senders append to the last chunk. The
// runner takes the first one whole, so it needs the mutex once for each chunk and not for each message.
// A chunk returns to its pool when its messages have been handled, so an idle mailbox has no memory.
type mailbox[M any] struct {
	first, last *chunk[M] // both are nil if it is empty; no chunk in the list is empty
}

// The numbers of slots in a pooled chunk.
const (
	smallChunk = 4  // the first one, because most mailboxes never hold more
	largeChunk = 64 // all further ones
)

// A slot holds one message by value, so that sending it allocates nothing.
type slot[M any] struct {
	m M
	// receipt is that of a sender's message, and may be nil. Two other uses share the field to keep slots
	// small. It is a *selfMessage if the actor has arranged the message for itself, and m is then unset
	// until its turn. It is a [stashed] if the current message has been copied to the stash.
	receipt extension.Receipt
}

// self returns nil unless s has a selfMessage.
func (s *slot[M]) self() *selfMessage[M] {
	own, _ := s.receipt.(*selfMessage[M])
	return own
}

func (s *slot[M]) isStashed() bool {
	_, is := s.receipt.(stashed)
	return is
}

// stashed replaces the receipt of the current message, whose real one has gone to the stash with it.
type stashed struct{}

func (stashed) Handled() {}

// A chunk is a series of messages, of which slots[r:w] are still to be handled. w is fixed once the
// chunk has left the mailbox. In a managed cell, r changes atomically from then on, and may exceed w.
type chunk[M any] struct {
	next    *chunk[M]
	r, w    int32
	counted int32 // how many of its messages count towards the mailbox's limit; a selfMessage does not

	slots []slot[M]
}

// claim takes the next message, or returns nil. It may race with claimAll, and each message goes to one of them.
func (k *chunk[M]) claim() *slot[M] {
	if k.isSpent() {
		return nil
	}
	if end := atomic.AddInt32(&k.r, 1); end <= k.w {
		return &k.slots[end-1]
	}
	return nil
}

// claimAll takes the remaining messages of k, which may be nil, and of the chunks behind it.
func (k *chunk[M]) claimAll() (all []slot[M]) {
	for ; k != nil; k = k.next {
		first := min(atomic.SwapInt32(&k.r, k.w), k.w)
		all = append(all, k.slots[first:k.w]...)
	}
	return all
}

func (k *chunk[M]) isSpent() bool { return atomic.LoadInt32(&k.r) >= k.w }

// push appends a message. The caller checks the limit, and counts the message in Core.Waiting.
func (q *mailbox[M]) push(p *chunkPool[M], m M, receipt extension.Receipt) {
	k := q.last
	if k == nil || int(k.w) == len(k.slots) {
		k = q.grow(p)
	}
	s := &k.slots[k.w]
	s.m, s.receipt = m, receipt
	k.w++
	if receipt == nil || s.self() == nil {
		k.counted++
	}
}

// grow appends a chunk, and returns it.
func (q *mailbox[M]) grow(p *chunkPool[M]) *chunk[M] {
	if q.last == nil {
		q.first = p.get(smallChunk)
		q.last = q.first
	} else {
		q.last.next = p.get(largeChunk)
		q.last = q.last.next
	}
	return q.last
}

// take removes and returns the first chunk, or nil if the mailbox is empty.
func (q *mailbox[M]) take() *chunk[M] {
	k := q.first
	if k == nil {
		return nil
	}
	q.first, k.next = k.next, nil
	if q.first == nil {
		q.last = nil
	}
	return k
}

// A chunkPool recycles the chunks of one message type within one system.
type chunkPool[M any] struct{ small, large sync.Pool }

// A compactChunk is a small chunk and its slots in one allocation.
type compactChunk[M any] struct {
	head  chunk[M]
	array [smallChunk]slot[M]
}

func (p *chunkPool[M]) get(size int) *chunk[M] {
	pool := &p.small
	if size == largeChunk {
		pool = &p.large
	}
	if k, ok := pool.Get().(*chunk[M]); ok {
		return k
	}
	if size == smallChunk {
		k := new(compactChunk[M])
		k.head.slots = k.array[:]
		return &k.head
	}
	return &chunk[M]{slots: make([]slot[M], size)}
}

// put takes a chunk to which nothing refers any more. One of another size, as Unstash makes them, is
// left to the garbage collector.
func (p *chunkPool[M]) put(k *chunk[M]) {
	clear(k.slots[:k.w])
	k.next, k.r, k.w, k.counted = nil, 0, 0, 0
	switch len(k.slots) {
	case smallChunk:
		p.small.Put(k)
	case largeChunk:
		p.large.Put(k)
	}
}
