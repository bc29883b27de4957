package gossip

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// ownExit decides when this member stops: after its handoff, or when it is Down.
//
// Invariants: the handoff is started at most once, and an Exiting node does not count as having seen
// any version until its handoff is done.
type ownExit struct {
	cfg *Config

	knowLeaving ids // the members that have seen a version in which this node is Leaving

	handoffStarted bool
	handoffDone    bool // it may be done before this node is Exiting

	isDown    bool
	downTicks int    // leader ticks since this node has been Down
	waitingIn *State // a cache: the last state that another downed member had yet to see
}

// An exitAction is what this node's own status requires of it.
type exitAction uint8

const (
	keepRunning exitAction = iota
	startHandoff
	stopExited
	stopDowned
)

// maxDownTicks limits how many leader ticks a downed node keeps gossiping for.
const maxDownTicks = 4

// advance returns what this node must do in a state.
func (e *ownExit) advance(s Summary) exitAction {
	switch status := s.selfMember().Status; {
	case status == member.Leaving:
		e.knowLeaving = e.knowLeaving.union(s.Seen)
	case status == member.Exiting && e.handoffDone:
		return stopExited
	case status == member.Exiting && !e.handoffStarted:
		e.handoffStarted = true
		return startHandoff
	case status == member.Down:
		e.isDown = true
		othersKnow := s.State != e.waitingIn && seenByAllDowned(s)
		if othersKnow || e.downTicks >= maxDownTicks {
			return stopDowned
		}
		e.waitingIn = s.State
	}
	return keepRunning
}

// mayExit reports whether this member may make itself Exiting, because all others know that it leaves.
//
// The others neither wait for an Exiting member nor need a verdict to remove it. A member that the
// leader had made Exiting without its knowledge could therefore write a verdict on members that do not
// miss it, or promote members that they do not know. So with the log, each member takes that step itself.
// The leader does so in leaderActions, where it also promotes the joiners that must take over from it.
func (e *ownExit) mayExit(s Summary, exited ids) bool {
	if !e.cfg.UsesLog || s.selfMember().Status != member.Leaving || s.leader == s.Self {
		return false
	}
	informed := s.Perspective
	informed.State = s.withSeen(e.knowLeaving.union(s.Seen))
	return informed.Converged(exited)
}

// seenByAllDowned reports whether all reachable members that are Down know it. A side that downs
// itself must spread that decision before its nodes stop.
func seenByAllDowned(s Summary) bool {
	return !slices.ContainsFunc(s.Members, func(m member.Member) bool {
		mustSee := m.DataCenter == s.DataCenter && m.Status == member.Down && !s.byAnyone.has(m.ID)
		return mustSee && !s.SeenBy(m.ID)
	})
}

func (e *ownExit) countLeaderTick() {
	if e.isDown {
		e.downTicks++
	}
}

func (e *ownExit) finishHandoff() { e.handoffDone = true }

func (e *ownExit) handingOff(s *State) bool {
	self, _ := s.Member(e.cfg.Self)
	return self.Status == member.Exiting && !e.handoffDone
}

// markSeen returns s as seen by this node, unless it is still handing off.
func (e *ownExit) markSeen(s *State) *State {
	if e.handingOff(s) {
		return s
	}
	return s.seenAlso(e.cfg.Self)
}

func removedBy(cfg *Config, from member.ID) *Stop {
	return stopf(Removed, "%v says that this node was removed from cluster %q: restart it to join again", from, cfg.Cluster)
}

// excludesSelf returns why this node must stop instead of adopting a merged state, or nil. Two members
// may each have admitted a node without knowing of the other, at one address or with incompatible
// releases. A node becomes Up only in a version that it has seen, so it checks releases until then.
func excludesSelf(cfg *Config, s *State) *Stop {
	present, _ := s.at(cfg.Self.Address)
	if present.ID != cfg.Self {
		return stopf(Removed, "%v was started later than this node at the same address: give each its own", present.ID)
	}
	if present.Status != member.Joining && present.Status != member.WeaklyUp {
		return nil
	}
	if err := checkReleases(cfg, s, cfg.Self, cfg.Release); err != nil {
		return stopf(JoinRefused, "%v", err)
	}
	return nil
}

// superseded returns why this node must stop for another cluster of the same name, or nil. The cluster
// at the earlier stage gives way, and of two incomplete ones that with the higher ID. A node that has
// seen its cluster complete thus stays unless the other has begun, so it never counts for two quorums.
func superseded(s *State, from member.ID, other InitJoinAck) *Stop {
	own := s.stage()
	losesTie := own == Incomplete && other.Stage == Incomplete && other.ID < s.ID
	if own >= other.Stage && !losesTie {
		return nil
	}
	return stopf(Superseded, "cluster %v of this name, to which %v belongs, came first, while cluster %v of this node had %d of the %d members "+
		"that it needs to begin: restart this node to join it", other.ID, from, s.ID, len(s.Members), s.Quorum)
}
