package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A mover runs the handoffs of one term. The state of each is in its shard. The methods are in the
// order of the protocol:
//
//	begin     sends BeginHandOff to every region
//	acked     takes each BeginHandOffAck
//	stopHost  sends HandOff to the host, after the last acknowledgement
//	stopped   takes the host's ShardsStopped, and frees the shard for its next home
//
// The invariant is that a handoff frees a shard only when its host has confirmed the stop. A timeout
// never does.
type mover struct {
	timeouts handoff.Timeouts
	members  *members
	regions  *regions
	shards   *allocations
	epochs   *epochs
	out      *outbox
}

// begin starts a handoff, if the shard has started and some region can take it.
func (m *mover) begin(now time.Time, s *shard) {
	if !s.canBeginHandoff() || !m.members.lives(s.host) || !m.regions.anyFit() {
		return
	}
	move := protocol.Move{Tenure: s.home().Tenure, Host: s.host, Next: m.epochs.next()}
	m.shards.beginHandoff(now, s, handoff.Begin(now, move, m.regions.senders(), m.timeouts))
	m.out.emit(Moving{Home: s.home(), Next: move.Next})
	m.announce(s)
}

// evict starts a handoff if the host cannot keep the shard.
func (m *mover) evict(now time.Time, s *shard) {
	if m.mustLeave(s) {
		m.begin(now, s)
	}
}

// evictAll starts the handoffs of all shards of a region that is leaving or drained.
func (m *mover) evictAll(now time.Time, id member.ID) {
	for _, name := range m.shards.state.Shards(id) {
		m.evict(now, m.shards.get(name))
	}
}

// mustLeave reports whether a shard's host has stopped it, is leaving, or has other settings.
func (m *mover) mustLeave(s *shard) bool {
	r := m.regions.byID[s.host]
	return s.hasEnded() || r != nil && r.mustGiveUpShards()
}

// announce sends BeginHandOff to the regions that have not acknowledged it. A region that has not
// reported would ignore it, and gets it from catchUp.
func (m *mover) announce(s *shard) {
	for _, id := range s.handoff.Unacknowledged() {
		if m.regions.hasReported(id) {
			m.announceTo(id, s)
		}
	}
}

// catchUp announces to a region the handoffs that began before its first report.
func (m *mover) catchUp(id member.ID) {
	for _, s := range m.shards.sorted {
		if s.handoff != nil && s.handoff.Unacknowledged().Has(id) {
			m.announceTo(id, s)
		}
	}
}

func (m *mover) announceTo(id member.ID, s *shard) {
	m.out.send(id, protocol.BeginHandOff{Header: m.out.header(), Moves: []protocol.Move{s.handoff.Move()}})
}

// acked takes a region's acknowledgement.
func (m *mover) acked(now time.Time, from member.ID, ack protocol.Ack) {
	s := m.shards.find(ack.Shard)
	if s == nil || s.handoff == nil {
		return
	}
	mustStop := s.handoff.Ack(now, from, ack)
	if mustStop {
		m.stopHost(now, s)
	}
}

// skip stops waiting for a region that sends no more messages. If that is the host, the handoff goes on
// until the host is terminated, because it may still run the shard.
func (m *mover) skip(now time.Time, s *shard, id member.ID) {
	if s.handoff == nil {
		return
	}
	mustStop := s.handoff.Skip(now, id)
	if mustStop {
		m.stopHost(now, s)
	}
}

// skipDead stops waiting for the regions that have been downed or removed.
func (m *mover) skipDead(now time.Time, s *shard) {
	if s.handoff == nil {
		return
	}
	for _, id := range slices.Clone(s.handoff.Unacknowledged()) {
		if !m.members.lives(id) {
			m.skip(now, s, id)
		}
	}
}

// terminated takes a node that has certainly stopped out of all handoffs.
func (m *mover) terminated(now time.Time, id member.ID) {
	for _, s := range m.shards.sorted {
		if s.handoff == nil {
			continue
		}
		mustStop := s.handoff.Terminated(now, id)
		if mustStop {
			m.stopHost(now, s)
		}
	}
}

// stopHost tells the host to stop the shard, now that no region sends to it.
func (m *mover) stopHost(now time.Time, s *shard) {
	s.since = now
	m.out.send(s.host, s.handoff.StopCommand(m.out.header()))
}

// stopped takes the ShardsStopped of a shard's current home, and reports whether the shard is now free.
// If the coordinator has not asked for the stop, the regions still send to that host. The shard then
// goes through a whole handoff, during which the host repeats its confirmation.
func (m *mover) stopped(now time.Time, s *shard) (isFree bool) {
	if s.phase == starting { // the region has refused it, so the backlog is still on the host before
		m.shards.deallocate(s)
		return true
	}
	s.markEnded()
	if s.handoff == nil {
		m.begin(now, s)
		return false
	}
	s.handoff.HostStopped()
	if s.handoff.Stage() != handoff.Stopped {
		return false
	}
	m.shards.completeHandoff(now, s)
	return true
}

// tick begins a handoff that is necessary, or repeats what a handoff waits for.
func (m *mover) tick(now time.Time, s *shard) {
	h := s.handoff
	if h == nil {
		m.evict(now, s)
		return
	}
	becameSlow := h.BecameSlow(now)
	if becameSlow {
		m.out.emit(HandoffSlow{Home: s.home(), Since: s.since})
	}
	switch h.Tick(now) {
	case handoff.AnnounceAgain:
		m.announce(s)
	case handoff.StopAgain:
		m.out.send(s.host, h.StopCommand(m.out.header()))
	case handoff.AcksTimedOut:
		m.giveUpOnAcks(now, s)
	case handoff.Nothing:
	}
}

// giveUpOnAcks ends the wait for acknowledgements. If the host cannot keep the shard, the handoff goes
// on without them. Otherwise it is abandoned, and the regions are told the old home again.
func (m *mover) giveUpOnAcks(now time.Time, s *shard) {
	silent := slices.Clone(s.handoff.Unacknowledged())
	if m.mustLeave(s) {
		m.out.emit(HandoffForced{Home: s.home(), Silent: silent})
		s.handoff.Force(now)
		m.stopHost(now, s)
		return
	}
	m.out.emit(HandoffAbandoned{Home: s.home(), Silent: silent})
	s.handoff.Abandon()
	m.shards.abandonHandoff(now, s)
	m.shards.announce(s, m.out)
}
