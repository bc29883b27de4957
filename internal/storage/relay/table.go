package relay

import (
	"errors"
	"maps"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// rememberFor outlasts any repeat of a sender's chunk.
const rememberFor = 10 * time.Minute

// A chunk is what one exchange carries for one peer.
type chunk struct {
	Host        string    `cbor:"1,keyasint"` // of the sender
	Port        int       `cbor:"2,keyasint"`
	Incarnation int64     `cbor:"3,keyasint"`
	Batch       uint64    `cbor:"4,keyasint"` // rises; a batch is stored before the next one is sent
	Segments    []segment `cbor:"5,keyasint,omitempty"`
	Closing     bool      `cbor:"6,keyasint,omitempty"` // this is the sender's last chunk
}

// A sender is an incarnation from which chunks have arrived.
type sender struct {
	batch      uint64
	receivedAt time.Duration
	closed     bool
}

// A table holds the streams of one node. It does no I/O.
type table struct {
	self    member.ID
	timeout time.Duration // of a silent stream

	// clock advances only while exchanges succeed, so that an outage makes no peer look silent.
	clock   time.Duration
	batch   uint64
	lastID  uint64
	streams map[streamKey]*stream
	senders map[member.ID]sender
	resets  map[streamKey]bool // for the next batch
}

func newTable(self member.ID, timeout time.Duration, firstID uint64) *table {
	return &table{
		self: self, timeout: timeout, lastID: firstID &^ 1,
		streams: map[streamKey]*stream{}, senders: map[member.ID]sender{}, resets: map[streamKey]bool{},
	}
}

// dial refuses only an address whose node has closed, and that no other node can take.
func (t *table) dial(to member.Address, urgent bool) (*stream, error) {
	for id, s := range t.senders {
		if s.closed && id.Address == to && IsAddress(to) {
			return nil, syscall.ECONNREFUSED
		}
	}
	t.lastID += 2
	return t.add(streamKey{to, t.lastID}, urgent), nil
}

func (t *table) add(key streamKey, urgent bool) *stream {
	s := &stream{streamKey: key, urgent: urgent, limit: sendWindow(t.peers()), changed: func() {}, sentAt: t.clock, receivedAt: t.clock}
	t.streams[key] = s
	return s
}

// close forgets a stream of which the peer has not heard, so that attempts do not pile up during an outage.
func (t *table) close(s *stream) {
	s.closed = true
	s.changed()
	if s.dialed() && s.sent == 0 {
		delete(t.streams, s.streamKey)
	}
}

func (t *table) end(s *stream, why error) {
	s.ended, s.unsent = why, nil
	s.changed()
	delete(t.streams, s.streamKey)
}

// nextBatch returns the chunks to send, by recipient. An idle stream sends an empty segment now and then, which
// shows that this node runs and reveals the loss of an earlier one.
func (t *table) nextBatch(closing bool) map[member.Address]chunk {
	t.batch++
	batch := map[member.Address]chunk{}
	add := func(to member.Address, segments ...segment) {
		batch[to] = chunk{t.self.Host, t.self.Port, t.self.UID, t.batch, append(batch[to].Segments, segments...), closing}
	}
	for key, s := range t.streams {
		if s.hasNews() || t.clock-s.sentAt >= t.timeout/5 {
			add(key.peer, s.next(t.clock))
		}
		if s.closed {
			delete(t.streams, key)
		}
	}
	for key := range t.resets {
		add(key.peer, segment{Stream: key.peerID(), Reset: true})
	}
	clear(t.resets)
	for id, s := range t.senders {
		if closing && !s.closed {
			add(id.Address)
		}
	}
	return batch
}

// An arrival is what a chunk has caused.
type arrival struct {
	accepted []*stream
	urgent   bool // more is likely to follow soon
	gap      bool
}

// receive ignores a chunk that is repeated.
func (t *table) receive(c chunk) (a arrival) {
	from := member.ID{Address: member.Address{Host: c.Host, Port: c.Port}, UID: c.Incarnation}
	if c.Batch <= t.senders[from].batch {
		return a
	}
	t.senders[from] = sender{c.Batch, t.clock, c.Closing}
	for _, seg := range c.Segments {
		t.receiveSegment(streamKey{from.Address, seg.Stream}, seg, &a)
	}
	for key, s := range t.streams {
		if c.Closing && key.peer == from.Address {
			t.end(s, syscall.ECONNRESET)
		}
	}
	return a
}

func (t *table) receiveSegment(key streamKey, seg segment, a *arrival) {
	s := t.streams[key]
	opens := !key.dialed() && seg.Number == 0
	switch {
	case s != nil:
	case seg.Reset || seg.Last:
		return
	case opens:
		s = t.add(key, seg.Urgent)
		a.accepted = append(a.accepted, s)
	default:
		t.resets[key] = true
		return
	}
	a.urgent = a.urgent || s.urgent && len(seg.Data) > 0
	err := s.receive(t.clock, seg)
	if err != nil {
		t.end(s, err)
	}
	if errors.Is(err, errGap) {
		t.resets[key], a.gap = true, true
	}
}

// peers counts the nodes from which chunks still arrive.
func (t *table) peers() (count int) {
	for _, s := range t.senders {
		if !s.closed && t.clock-s.receivedAt <= t.timeout {
			count++
		}
	}
	return count
}

// advance takes the time between two successful exchanges. It adjusts the windows, and breaks the streams of silent peers.
func (t *table) advance(elapsed time.Duration) {
	t.clock += min(elapsed, t.timeout/10)
	limit := sendWindow(t.peers())
	for key, s := range t.streams {
		s.limit = limit
		if t.clock-s.receivedAt > t.timeout {
			t.end(s, errSilent)
			t.resets[key] = true
		}
	}
	maps.DeleteFunc(t.senders, func(_ member.ID, s sender) bool { return t.clock-s.receivedAt > rememberFor })
}
