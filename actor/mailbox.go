package actor

import (
	"sync"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// The mailbox is a list of chunks under the cell's mutex. Senders append to the last chunk; the actor takes the first
// one whole, so that the two meet once per chunk and not once per message. Measured on two cores this moves a message
// in a third of the time a buffered channel needs, with one sender and with eight, and it makes bound and close exact.
// Chunks come from a pool per message type and go back when they are worked off: an idle mailbox owns none.

const (
	smallChunk = 4  // the first chunk: most mailboxes never hold more
	largeChunk = 64 // all further ones
)

// slot is one message by value.
type slot[M any] struct {
	m M
	// with is the receipt of a told message, or nil. It is a *note for the actor's own messages,
	// which are checked again when they are due, and a [stashed] after a call of Stash.
	with extension.Receipt
}

// note returns nil unless s is one of the actor's own messages.
func (s *slot[M]) note() *note[M] {
	n, _ := s.with.(*note[M])
	return n
}

func (s *slot[M]) isStashed() bool {
	_, is := s.with.(stashed)
	return is
}

// chunk is a run of messages: slots[r:w] are still to be handled.
type chunk[M any] struct {
	next *chunk[M]
	r, w int32
	told int32 // how many of them count against the bound

	slots []slot[M]
}

// compact is a small chunk in one piece.
type compact[M any] struct {
	chunk[M]
	array [smallChunk]slot[M]
}

// mailbox is the senders' side; the cell's mutex guards it.
type mailbox[M any] struct {
	first, last *chunk[M]
}

// push appends a message; the bound is the caller's matter.
func (q *mailbox[M]) push(p *chunkPool[M], m M, with extension.Receipt) {
	k := q.last
	if k == nil || int(k.w) == len(k.slots) {
		k = q.grow(p)
	}
	s := &k.slots[k.w]
	s.m, s.with = m, with
	k.w++
	if with == nil || s.note() == nil {
		k.told++
	}
}

// grow appends a chunk.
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

// take removes the first chunk, nil when there is none.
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

// chunkPool recycles the chunks of one message type within one system.
type chunkPool[M any] struct{ small, large sync.Pool }

func (p *chunkPool[M]) get(size int) *chunk[M] {
	pool := &p.small
	if size == largeChunk {
		pool = &p.large
	}
	if k, ok := pool.Get().(*chunk[M]); ok {
		return k
	}
	if size == smallChunk {
		k := new(compact[M])
		k.slots = k.array[:]
		return &k.chunk
	}
	return &chunk[M]{slots: make([]slot[M], size)}
}

// put takes a chunk back that nobody refers to any more. An unstashed one mostly has a size of its own and
// goes to the collector.
func (p *chunkPool[M]) put(k *chunk[M]) {
	clear(k.slots[:k.w])
	k.next, k.r, k.w, k.told = nil, 0, 0, 0
	switch len(k.slots) {
	case smallChunk:
		p.small.Put(k)
	case largeChunk:
		p.large.Put(k)
	}
}
