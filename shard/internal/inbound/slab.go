package inbound

import "bytes"

// A Slab has the memory of some requests that have arrived together. Allocating their records and
// their payloads one by one would cost a small call a twentieth of its time.
//
// The memory is never reused, so no late reply or reader can meet another request. The price is that
// one request keeps the whole slab alive. A nil Slab allocates each piece by itself.
type Slab struct {
	requests []Request // those that are left
	payloads []byte    // the room that is left
	room     int       // the bytes that payloads gets at its first use, which most types never make
}

const (
	// maxShared is the size of the largest payload that shares its memory with others.
	maxShared = 512

	// maxLasting is the number of a sender's open requests, or of the type's slow asks, from which
	// there are no slabs. It bounds the memory that a backlog can hold beyond its own.
	maxLasting = 256
)

// RoomFor returns the bytes that the payload of a request's record needs in a slab, at most.
func RoomFor(record []byte) int {
	if len(record) > maxShared {
		return 0
	}
	return len(record)
}

// NewSlab returns a slab for count requests, and size is the sum of [RoomFor] over them. It
// returns nil if many earlier requests are still in use, because these are then likely to last too.
func (p *Peer) NewSlab(count, size int) *Slab {
	p.mu.Lock()
	hasBacklog := p.open.len() >= maxLasting
	p.mu.Unlock()
	if hasBacklog || p.follower.Slow() >= maxLasting {
		return nil
	}
	return &Slab{requests: make([]Request, count), room: size}
}

// newRequest returns a zero Request.
func (s *Slab) newRequest() *Request {
	if s == nil || len(s.requests) == 0 {
		return new(Request)
	}
	q := &s.requests[0]
	s.requests = s.requests[1:]
	return q
}

// Copy returns a copy of a payload.
func (s *Slab) Copy(payload []byte) []byte {
	size := len(payload)
	if s == nil || size > maxShared || size > s.room+len(s.payloads) {
		return bytes.Clone(payload)
	}
	if s.room > 0 {
		s.payloads, s.room = make([]byte, s.room), 0
	}
	own := s.payloads[:size:size]
	s.payloads = s.payloads[size:]
	copy(own, payload)
	return own
}
