package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/phi"
)

// heartbeats monitors this node's neighbors on a ring of its data center's members, with a phi accrual
// failure detector for each.
//
// Invariants: it changes only this node's row of the reachability table, and marks no member as
// unreachable while it is suspended.
type heartbeats struct {
	cfg   *Config
	out   *outbox
	watch *phi.Watch

	seq            uint64          // of the last round
	awaited        []firstResponse // earliest first
	suspendedUntil time.Time

	sendAt   time.Time
	reviewAt time.Time
}

// A firstResponse is the deadline for a new neighbor to answer.
type firstResponse struct {
	at   time.Time
	node member.ID
}

const (
	monitoredBy = 9    // neighbors that monitor each member
	maxSamples  = 1000 // heartbeat intervals that a detector remembers
)

func newHeartbeats(cfg *Config, out *outbox) heartbeats {
	return heartbeats{cfg: cfg, out: out, watch: phi.NewWatch(cfg.Self, monitoredBy, cfg.detector())}
}

func (h *heartbeats) start(at time.Time) { h.sendAt, h.reviewAt = at, at }

func (h *heartbeats) nextTimer() time.Time {
	if len(h.awaited) > 0 {
		return timing.Earliest(h.sendAt, h.reviewAt, h.awaited[0].at)
	}
	return timing.Earliest(h.sendAt, h.reviewAt)
}

// tick sends a round of heartbeats if one is due.
func (h *heartbeats) tick(now time.Time) {
	if !timing.Due(h.sendAt, now) {
		return
	}
	h.sendAt = now.Add(h.cfg.Times.Heartbeat)
	h.seq++
	for _, to := range h.watch.Receivers() {
		h.out.send(to, Heartbeat{Seq: h.seq})
		isAwaited := slices.ContainsFunc(h.awaited, func(r firstResponse) bool { return r.node == to })
		if !isAwaited && !h.watch.Monitoring(to) {
			h.awaited = append(h.awaited, firstResponse{now.Add(h.cfg.Times.ExpectedResponse), to})
		}
	}
}

// answer responds to any node but a removed one, which must not believe that it is still a member.
func (h *heartbeats) answer(s *State, from member.ID, msg Heartbeat) {
	if s.tombstoned(from) && !s.Has(from) {
		h.out.ignore(WasRemoved)
		return
	}
	h.out.send(from, HeartbeatRsp{msg.Seq})
}

// answered records a response, unless this incarnation has sent no such heartbeat.
func (h *heartbeats) answered(now time.Time, from member.ID, msg HeartbeatRsp) {
	if msg.Seq == 0 || msg.Seq > h.seq {
		h.out.ignore(Late)
		return
	}
	h.watch.Response(from, now)
}

// expireFirstResponses starts the detectors of overdue neighbors, so that one that never answers is suspected.
func (h *heartbeats) expireFirstResponses(now time.Time) {
	for len(h.awaited) > 0 && timing.Due(h.awaited[0].at, now) {
		h.watch.Expect(h.awaited[0].node, now)
		h.awaited = h.awaited[1:]
	}
}

// review returns the reachability table with the detectors' current verdicts.
func (h *heartbeats) review(now time.Time, s *State) Table {
	h.reviewAt = now.Add(h.cfg.Times.Reaper)
	self, table := h.cfg.Self, s.Table
	if !h.suspended(now) {
		for _, id := range h.watch.Unavailable(now) {
			if s.Has(id) && table.Status(self, id) == Reachable {
				table = table.Set(self, id, Unreachable)
			}
		}
	}
	for _, id := range table.From(self) {
		if h.watch.Available(id, now) {
			table = table.Set(self, id, Reachable)
		}
	}
	return table
}

func (h *heartbeats) silent(now time.Time, s *State) []member.ID {
	return slices.DeleteFunc(h.watch.Silent(now, 2*h.cfg.Times.Heartbeat), func(id member.ID) bool {
		return !s.Has(id) || s.Table.Status(h.cfg.Self, id) != Reachable
	})
}

// detectStall suspends the verdicts if a timer is far overdue. This node has then not been listening,
// and must not blame the others for their silence (Dadgar et al., "Lifeguard", 2018).
//
// A gap within AcceptablePause does not pause the node. It must postpone nothing, or a node that stalls often
// could go on acting after its removal.
func (h *heartbeats) detectStall(now, lastStep, timer time.Time) {
	isOverdue := !timer.IsZero() && now.Sub(timer) > 2*h.cfg.Times.Heartbeat
	if gap := now.Sub(lastStep); isOverdue && gap > h.cfg.Times.AcceptablePause {
		h.suspend(now)
		h.out.note(Stalled{gap})
	}
}

func (h *heartbeats) suspend(now time.Time) {
	h.suspendedUntil = now.Add(h.cfg.Times.AcceptablePause + h.cfg.Times.Heartbeat)
}

func (h *heartbeats) suspended(now time.Time) bool { return now.Before(h.suspendedUntil) }

// follow updates the ring. It adds new members before it marks any, because one may be unreachable already.
func (h *heartbeats) follow(now time.Time, events []Event) {
	var added []member.ID
	for _, e := range events {
		switch e := e.(type) {
		case MemberRemoved:
			h.watch.Remove(e.Member.ID, now)
		case MemberChanged:
			if e.Previous == 0 && e.Member.ID != h.cfg.Self && e.Member.DataCenter == h.cfg.DataCenter {
				added = append(added, e.Member.ID)
			}
		}
	}
	h.watch.Add(now, added...)
	for _, e := range events {
		switch e := e.(type) {
		case UnreachableMember:
			h.watch.Mark(e.Member.ID, true, now)
		case ReachableMember:
			h.watch.Mark(e.Member.ID, false, now)
		}
	}
}
