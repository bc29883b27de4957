package outbound

import (
	"slices"
	"sync"

	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A Pending is the sender's only record of a message, from its encoding to its settlement. It has
// the payload and no body, and is charged to the budget while a peer has it.
type Pending struct {
	message.Message

	token      uint64
	state      state
	window     *window  // nil for a handled ask whose shard has moved on
	prev, next *Pending // in that window, oldest first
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

// NewPending returns a record whose Payload is an empty buffer, to which the message is appended.
func NewPending(id string, tag *message.Tag) *Pending {
	p := pendings.Get().(*Pending)
	p.ID, p.Tag = id, tag
	return p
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
