package outbound

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/wire"
)

// A Pending is the sender's only record of a message, from its encoding to its settlement. It has
// the payload and no body, and is charged to the budget while a peer has it.
type Pending struct {
	message.Message

	token      uint64
	state      state
	window     *window       // nil for a handled ask whose shard has moved on
	prev, next *Pending      // in that window, oldest first
	chained    *Pending      // the next in its bucket of the peer's table
	left       time.Duration // of an ask that has only just begun, until it is sent; otherwise zero
	shard      int
}

type state uint8

const (
	open state = iota
	handled
	returned
)

// pendings holds settled records with their buffers. Most live for one round trip, so their memory
// is still in the processor's cache.
var pendings = sync.Pool{New: func() any { return new(Pending) }}

const (
	// maxPooled keeps the buffer of one huge message from staying in memory.
	maxPooled = 256 << 10
	// spareBytes and spareFactor bound the memory that a message holds beyond what it is charged for.
	spareBytes  = 256
	spareFactor = 4
)

// Begin returns a record whose Payload is an empty buffer, to which the message is appended. It returns
// nil unless the shard's route is open and leads to another node. It needs no lock.
func (s *Sender) Begin(shard int, id string, tag *message.Tag) *Pending {
	o := s.outlets.find(shard)
	if o == nil {
		return nil
	}
	if w := o.direct.Load(); w == nil || !w.isAway {
		return nil
	}
	return newPending(shard, id, tag)
}

func newPending(shard int, id string, tag *message.Tag) *Pending {
	p := pendings.Get().(*Pending)
	p.ID, p.Tag, p.shard = id, tag, shard
	return p
}

// SetNewAsk is SetEncoding for an ask that has only just begun. All its time is left, so sending it needs no clock.
func (p *Pending) SetNewAsk(payload []byte, ask wire.Pending, deadline time.Time, limit time.Duration) {
	p.Payload, p.Ask = payload, ask
	p.Deadline, p.left = deadline, limit
}

// fit gives up a reused buffer that is much larger than the message.
func (p *Pending) fit() {
	if cap(p.Payload) > spareFactor*len(p.Payload)+spareBytes {
		p.Payload = slices.Clone(p.Payload)
	}
}

// Recycle ends the use of p and of its payload.
func (p *Pending) Recycle() {
	buffer := p.Payload[:0]
	if cap(buffer) > maxPooled {
		buffer = nil
	}
	*p = Pending{}
	p.Payload = buffer
	pendings.Put(p)
}

// Extract ends the use of p, and returns its message, which keeps the payload.
func (p *Pending) Extract() message.Message {
	m := p.Message
	p.Payload = nil
	p.Recycle()
	return m
}

// isForwarded reports whether p is an ask that another node has made, and whose reply must pass through this one.
func (p *Pending) isForwarded() bool { return p.Ask != nil && p.Ask.Replier() != nil }

// setAskFlags records what the owner must know about the ask of a message that is sent for the first time.
func setAskFlags(m *message.Message) {
	if m.Ask == nil {
		return
	}
	ask := m.Ask.Tracker()
	if isManaged, _ := ask.Asker(); isManaged {
		m.Flags |= envelope.FlagEntity
	}
	if ask.Started() {
		m.Flags |= envelope.FlagStarted
	}
}
