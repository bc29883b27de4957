package remote

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// outboxes holds an [outbox] for each node that this one has replied to lately. It is the handler
// of the port on which replies are acknowledged.
type outboxes struct {
	service *Service
	port    *mux.Port
	queries atomic.Uint64 // the number of the last query
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex // serialises writers
	by atomic.Pointer[map[member.ID]*outbox]
}

// A frame on that port is a kind, the number of a query, and correlation ids of 8 bytes each.
const (
	ackQuery  byte = iota + 1 // the replies to these asks were sent
	ackAnswer                 // of those asks, these still wait

	ackHeader = 1 + 8
)

func (s *outboxes) open(n *Service, ports *mux.Mux) {
	s.service = n
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.by.Store(&map[member.ID]*outbox{})
	s.port = ports.MustOpen("troupe.reply.ack", s, true)
}

func (s *outboxes) find(peer member.ID) *outbox { return (*s.by.Load())[peer] }

// send sends a reply and keeps a copy until it is acknowledged.
func (s *outboxes) send(to member.ID, frame replyFrame) {
	for o := s.find(to); o == nil || !o.send(frame); {
		if o = s.start(to); o == nil {
			s.service.Drops.Add(node.DropReply)
			return
		}
	}
}

// start returns the peer's outbox, a new one if needed, or nil after close.
func (s *outboxes) start(peer member.ID) *outbox {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	if o := s.find(peer); o != nil && !o.closed.Load() {
		return o
	}
	o := newOutbox(s.service, peer)
	next := maps.Clone(*s.by.Load())
	maps.DeleteFunc(next, func(_ member.ID, o *outbox) bool { return o.closed.Load() })
	next[peer] = o
	s.by.Store(&next)
	s.running.Go(func() { o.run(s.ctx) })
	return o
}

// linkChanged records that frames sent to the peer so far may be lost.
func (s *outboxes) linkChanged(peer member.ID) {
	if o := s.find(peer); o != nil {
		o.session.Add(1)
	}
}

// flush waits until the replies given so far have reached the peers that respond.
func (s *outboxes) flush(ctx context.Context) {
	var all sync.WaitGroup
	for _, m := range s.service.View().Members {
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

func (s *outboxes) Receive(from member.ID, _ peerlink.Lane, frame []byte) {
	switch {
	case len(frame) < ackHeader || (len(frame)-ackHeader)%8 != 0:
		s.service.Drops.Add(node.DropBadReply)
	case frame[0] == ackQuery:
		answer := append([]byte{ackAnswer}, frame[1:ackHeader]...)
		for id := range slices.Chunk(frame[ackHeader:], 8) {
			if s.service.replies.has(binary.BigEndian.Uint64(id)) {
				answer = append(answer, id...)
			}
		}
		_ = s.port.Send(from, peerlink.Control, answer) // the query is repeated
	case frame[0] == ackAnswer:
		if o := s.find(from); o != nil && o.query.Load() == binary.BigEndian.Uint64(frame[1:]) {
			wake.Offer(o.answers, slices.Clone(frame))
		}
	default:
		s.service.Drops.Add(node.DropBadReply)
	}
}
