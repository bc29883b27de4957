package troupe

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/transport"
)

// outboxes holds an [outbox] for each node that this one has replied to lately. It is the handler
// of the port on which replies are acknowledged.
type outboxes struct {
	node    *Node
	port    *Port
	queries atomic.Uint64 // the number of the last query
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex // serialises writers
	by atomic.Pointer[map[ID]*outbox]
}

// A frame on that port is a kind, the number of a query, and correlation ids of 8 bytes each.
const (
	ackQuery  byte = iota + 1 // the replies to these asks were sent
	ackAnswer                 // of those asks, these still wait

	ackHeader = 1 + 8
)

func (s *outboxes) open(n *Node) (err error) {
	s.node = n
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.by.Store(&map[ID]*outbox{})
	s.port, err = n.Open("troupe.reply.ack", s)
	return err
}

func (s *outboxes) find(peer ID) *outbox { return (*s.by.Load())[peer] }

// send sends a reply and keeps a copy until it is acknowledged.
func (s *outboxes) send(to ID, frame replyFrame) {
	for o := s.find(to); o == nil || !o.send(frame); {
		if o = s.start(to); o == nil {
			s.node.counts.add(dropReply)
			return
		}
	}
}

// start returns the peer's outbox, a new one if needed, or nil after close.
func (s *outboxes) start(peer ID) *outbox {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	if o := s.find(peer); o != nil && !o.closed.Load() {
		return o
	}
	o := newOutbox(s.node, peer)
	next := maps.Clone(*s.by.Load())
	maps.DeleteFunc(next, func(_ ID, o *outbox) bool { return o.closed.Load() })
	next[peer] = o
	s.by.Store(&next)
	s.running.Go(func() { o.run(s.ctx) })
	return o
}

// linkChanged records that frames sent to the peer so far may be lost.
func (s *outboxes) linkChanged(peer ID) {
	if o := s.find(peer); o != nil {
		o.session.Add(1)
	}
}

// flush waits until the replies given so far have reached the peers that respond.
func (s *outboxes) flush(ctx context.Context) {
	var all sync.WaitGroup
	for _, m := range s.node.View().Members {
		if o := s.find(m.ID); o != nil {
			all.Go(func() { o.flush(ctx) })
		}
	}
	all.Wait()
}

func (s *outboxes) close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.running.Wait()
}

func (s *outboxes) Receive(from ID, _ transport.Lane, frame []byte) {
	switch {
	case len(frame) < ackHeader || (len(frame)-ackHeader)%8 != 0:
		s.node.counts.add(dropBadReply)
	case frame[0] == ackQuery:
		answer := append([]byte{ackAnswer}, frame[1:ackHeader]...)
		for id := range slices.Chunk(frame[ackHeader:], 8) {
			if s.node.replies.has(binary.BigEndian.Uint64(id)) {
				answer = append(answer, id...)
			}
		}
		_ = s.port.Send(from, transport.Control, answer) // the query is repeated
	case frame[0] == ackAnswer:
		if o := s.find(from); o != nil && o.query.Load() == binary.BigEndian.Uint64(frame[1:]) {
			offer(o.answers, slices.Clone(frame))
		}
	default:
		s.node.counts.add(dropBadReply)
	}
}

// NoPort learns that the peer runs a version that does not acknowledge replies.
func (s *outboxes) NoPort(from ID) {
	if o := s.find(from); o != nil {
		o.noAcks.Store(true)
		offer(o.answers, nil)
	}
}

// offer sends v unless c is full.
func offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}
