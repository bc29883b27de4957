package remote

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// FollowAsk implements troupe.Node.FollowAsk.
func (n *Service) FollowAsk(asker member.ID, correlation uint64, t askstate.Tracker) {
	n.inbound.add(asker, inboundAsk{correlation: correlation, tracker: t})
}

// AskStage implements troupe.Node.AskStage.
func (n *Service) AskStage(host member.ID, recorded askstate.Stage) askstate.Stage {
	if host != n.Self && !n.View().Reachable(host) {
		return askstate.StageUnreachable
	}
	return recorded
}

// inboundAsks exchanges the status of unfinished requests with their askers, in batches. It is the
// handler of its port.
type inboundAsks struct {
	service *Service
	port    *mux.Port
	wake    chan struct{}

	mu sync.Mutex
	by map[member.ID]*askerState
}

type askerState struct {
	asks []inboundAsk
}

type inboundAsk struct {
	correlation uint64
	tracker     askstate.Tracker
	served      string    // describes the recipient if it is a served actor
	running     time.Time // when it was first seen running
}

// A frame on that port is a kind and records of a correlation id and a stage.
const (
	statusReport byte = iota + 1 // to the asker
	statusEnded                  // in return: the unfinished asks that have ended

	statusRecord   = 8 + 1
	statusPerFrame = 7000 // fits the smallest MaxFrame
	statusEvery    = 100 * time.Millisecond
	maxFollowed    = 1 << 17 // per asking node; further requests are handled without status
)

func (s *inboundAsks) open(n *Service, ports *mux.Mux) {
	s.service, s.wake, s.by = n, make(chan struct{}, 1), map[member.ID]*askerState{}
	s.port = ports.MustOpen("troupe.ask.status", s, true)
}

func (s *inboundAsks) add(asker member.ID, a inboundAsk) {
	if a.tracker.IsZero() {
		return
	}
	a.tracker.Advance(askstate.StageQueued)
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.by[asker]
	if from == nil {
		from = &askerState{}
		s.by[asker] = from
		wake.Signal(s.wake)
	}
	if len(from.asks) < maxFollowed {
		from.asks = append(from.asks, a)
	}
}

func (s *inboundAsks) run(ctx context.Context) {
	busy := map[string]time.Time{}
	for ctx.Err() == nil {
		for more := wake.SleepUnless(ctx, s.wake, time.Hour); more && wake.Sleep(ctx, statusEvery); {
			more = s.report(busy)
			for name, since := range busy { // in any order: each is for itself
				s.service.ReportBusy(name, since)
				busy[name] = time.Time{}
			}
		}
	}
}

// report sends the stages to all askers, and returns false if there are none.
func (s *inboundAsks) report(busy map[string]time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for asker, from := range s.by { // in any order: each is for itself
		if len(from.asks) == 0 {
			delete(s.by, asker)
		}
		if s.service.removed.has(asker) {
			for _, a := range from.asks {
				a.tracker.Abandon()
			}
		}
		for batch := range slices.Chunk(from.sweep(busy), statusPerFrame*statusRecord) {
			if s.service.View().Reachable(asker) {
				_ = s.port.Send(asker, peerlink.Control, append([]byte{statusReport}, batch...)) // best effort
			}
		}
	}
	return len(s.by) > 0
}

// sweep returns the status records, forgets the finished requests, and records in busy since when
// each served actor has been running one.
func (from *askerState) sweep(busy map[string]time.Time) (records []byte) {
	open := from.asks[:0]
	for _, a := range from.asks {
		stage := a.tracker.Stage()
		if a.tracker.Abandoned() && (a.served == "" || stage != askstate.StageRunning) {
			continue
		}
		records = append(binary.BigEndian.AppendUint64(records, a.correlation), byte(stage))
		if stage == askstate.StageRunning && a.served != "" {
			if a.running.IsZero() {
				a.running = time.Now()
			}
			busy[a.served] = timing.Earliest(busy[a.served], a.running)
		}
		if stage < askstate.StageNoReply {
			open = append(open, a)
		}
	}
	clear(from.asks[len(open):])
	from.asks = open
	return records
}

func (s *inboundAsks) Receive(from member.ID, _ peerlink.Lane, frame []byte) {
	switch whole := len(frame)%statusRecord == 1; {
	case whole && frame[0] == statusReport:
		s.advance(from, frame[1:])
	case whole && frame[0] == statusEnded:
		s.abandon(from, frame[1:])
	default:
		s.service.Drops.Add(node.DropBadEnvelope)
	}
}

// advance records the stages of this node's asks.
func (s *inboundAsks) advance(host member.ID, records []byte) {
	ended := []byte{statusEnded}
	for r := range slices.Chunk(records, statusRecord) {
		stage := askstate.Stage(r[8])
		if !s.service.replies.advance(binary.BigEndian.Uint64(r), stage) && stage < askstate.StageNoReply {
			ended = append(ended, r...)
		}
	}
	if len(ended) > 1 {
		_ = s.port.Send(host, peerlink.Control, ended) // the report is repeated
	}
}

func (s *inboundAsks) abandon(asker member.ID, records []byte) {
	ended := map[uint64]bool{}
	for r := range slices.Chunk(records, statusRecord) {
		ended[binary.BigEndian.Uint64(r)] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if from := s.by[asker]; from != nil {
		for _, a := range from.asks {
			if ended[a.correlation] {
				a.tracker.Abandon()
			}
		}
	}
}
