package shard

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/transport"
)

// Type.DeliverWithin limits silence, not waiting. Besides an owner's acknowledgements and answers,
// two things show that a shard is alive:
//
//   - The sender knows of a handoff that is within its timeouts. That needs nothing of the hosts,
//     which may be released nodes.
//   - A host sends heartbeats when its answers cannot come: while it drains the shard, and while it
//     reads a lane in which a question may wait behind a backlog. A heartbeat is an empty
//     confirmation, which released nodes accept.

// liveness is a slot's part in that. The slot's lock guards it.
type liveness struct {
	last     time.Time          // when this node last had a sign of life of the shard
	arrivals map[troupe.ID]bool // the nodes whose messages were read since the last heartbeat
	latest   troupe.ID          // one of them, or zero
}

// signEvery returns the longest pause between two questions or heartbeats, so that several fit into
// DeliverWithin.
func (r *router[M]) signEvery() time.Duration {
	return min(r.typ.Retry, max(r.typ.DeliverWithin/4, beats*time.Millisecond))
}

// silentLocked reports whether the shard has shown no sign of life for DeliverWithin. Only the control
// loop may call it.
func (s *slot[M]) silentLocked(now time.Time) bool {
	if s.r.control.Moving(s.shard, now) {
		s.life.last = now
	}
	return now.Sub(s.life.last) >= s.r.typ.DeliverWithin
}

// heardLocked records a confirmation from a node, and reports whether that is the latest owner.
func (s *slot[M]) heardLocked(from troupe.ID, now time.Time) bool {
	owner := s.owners != nil && s.owners.node == from
	if owner {
		s.life.last = now
	}
	return owner
}

// arrivedLocked records that a message from a node was read.
func (s *slot[M]) arrivedLocked(from troupe.ID) {
	l := &s.life
	if l.latest == from {
		return
	}
	if l.arrivals == nil {
		l.arrivals = map[troupe.ID]bool{}
	}
	l.arrivals[from], l.latest = true, from
	s.r.requestHeartbeats()
}

func (r *router[M]) requestHeartbeats() {
	if !r.heartbeats.Load() && r.heartbeats.CompareAndSwap(false, true) {
		r.control.Wake()
	}
}

// A pulse is what one slot adds to a round of heartbeats.
type pulse struct {
	open     bool        // the shard is hosted here, and is not being handed off
	arrivals []troupe.ID // see liveness
	waiting  []troupe.ID // the senders of a shard that is draining here
}

func (s *slot[M]) takePulse() (p pulse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.life.arrivals { // any order: each gets its own frame
		p.arrivals = append(p.arrivals, id)
	}
	s.life.arrivals, s.life.latest = nil, troupe.ID{}
	p.open = s.target != nil && s.target.host != nil
	if h := s.host; h != nil && h.ending && h.graceful {
		for id, from := range s.ins { // any order
			from.keepFor(s.r.typ.DeliverWithin) // custodians do not ask during a handoff
			p.waiting = append(p.waiting, id)
		}
	}
	return p
}

func (r *router[M]) sendHeartbeats() {
	r.heartbeats.Store(false)
	type source struct {
		node troupe.ID
		lane transport.Lane
	}
	read, open := map[source]bool{}, map[transport.Lane][]window.Confirmation{}
	to := map[troupe.ID][]window.Confirmation{}
	for s := range r.allSlots() {
		p, heartbeat := s.takePulse(), window.Confirmation{Shard: int32(s.number)}
		if p.open {
			open[s.lane.Base()] = append(open[s.lane.Base()], heartbeat)
		}
		for _, id := range p.arrivals {
			read[source{id, s.lane.Base()}] = true
		}
		for _, id := range p.waiting {
			to[id] = append(to[id], heartbeat)
		}
	}
	for from := range read { // any order
		to[from.node] = slices.Concat(to[from.node], open[from.lane])
	}
	for id, all := range to { // any order
		if id != r.self && r.member(id) {
			r.sendAcks(id, all)
		}
	}
	if len(r.drains) > 0 {
		r.heartbeats.Store(true)
	}
}
