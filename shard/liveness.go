package shard

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
)

// Type.DeliverWithin limits silence, not waiting. Besides an owner's acknowledgements and answers,
// two things show that a shard is alive:
//
//   - The sender knows of a handoff that is within its timeouts. That needs nothing of the hosts.
//   - A host sends heartbeats when its answers cannot come: while it drains the shard, and while it
//     reads a lane in which a question may wait behind a backlog. A heartbeat is an empty
//     confirmation.

// signEvery returns the longest pause between two questions or heartbeats, so that several fit into
// DeliverWithin.
func (r *router) signEvery() time.Duration {
	return min(r.typ.Retry, max(r.typ.DeliverWithin/4, beats*time.Millisecond))
}

// silentLocked reports whether the shard has shown no sign of life for DeliverWithin. Only the control
// loop may call it.
func (s *slot) silentLocked(now time.Time) bool {
	if s.r.control.Moving(s.shard, now) {
		s.lastSign = now
	}
	return now.Sub(s.lastSign) >= s.r.typ.DeliverWithin
}

// sendHeartbeats sends one round. A node hears of the open shards in each lane from which its messages
// were read, and of the draining shards to which it has sent.
func (x *executor) sendHeartbeats() {
	x.r.heartbeats.Store(false)
	type source struct {
		node troupe.ID
		lane peerlink.Lane
	}
	read, open := map[source]bool{}, map[peerlink.Lane][]window.Confirmation{}
	to, heard := map[troupe.ID][]window.Confirmation{}, map[troupe.ID]bool{}
	for s := range x.r.slots.locked {
		heartbeat := window.Confirmation{Shard: int32(s.number)}
		if s.route.target.local() {
			open[s.lane.Base()] = append(open[s.lane.Base()], heartbeat)
		}
		for id := range s.in.arrivals { // any order
			read[source{id, s.lane.Base()}], heard[id] = true, true
		}
		s.in.arrivals, s.in.latest = nil, troupe.ID{}
		if h := s.host; h != nil && h.ending && h.graceful {
			for id, from := range s.in.senders { // any order
				from.keepFor(x.r.typ.DeliverWithin) // custodians do not ask during a handoff
				to[id] = append(to[id], heartbeat)
			}
		}
	}
	for from := range read { // any order
		to[from.node] = slices.Concat(to[from.node], open[from.lane])
	}
	for id, all := range to { // any order
		isCaller := heard[id] && !x.r.removed(id) // a call-only node may have exited unnoticed
		if id != x.r.self && (x.r.member(id) || isCaller) {
			x.r.acks.send(id, all)
		}
	}
	if len(x.drains) > 0 {
		x.r.heartbeats.Store(true)
	}
}
