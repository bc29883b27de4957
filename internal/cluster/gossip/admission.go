package gossip

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// answerInitJoin returns a member's answer to a node that looks for the cluster, and the settings
// in which the two differ. An offer carries the member's values, so that both sides can log them.
func answerInitJoin(cfg *Config, s Summary, from member.ID, msg InitJoin) (answer Message, mismatch string) {
	if !mayAdmit(s, from) {
		return InitJoinNack{Cluster: cfg.Cluster}, ""
	}
	ack := offer(cfg, s.State, common(cfg.Agree, msg.Settings))
	mismatch = differences(cfg.Agree, msg.Settings)
	switch {
	case mismatch != "":
		ack.Check = Incompatible
	case len(msg.Settings) > 0:
		ack.Check = Compatible
	}
	return ack, mismatch
}

// offer describes this member's cluster to a node that is not in it.
func offer(cfg *Config, s *State, settings []Setting) InitJoinAck {
	return InitJoinAck{
		Cluster: cfg.Cluster, ID: s.ID, Stage: s.stage(), Closing: member.ShuttingDown(s.Members),
		Settings: settings, Release: cfg.Release, CameUp: s.cameUp(cfg.Self),
	}
}

// refusal answers a Join with the reason for refusing it.
func refusal(cfg *Config, s *State, reason error) InitJoinAck {
	ack := offer(cfg, s, nil)
	ack.Check, ack.Refusal = Incompatible, reason.Error()
	return ack
}

// mayAdmit reports whether this member may add a node. While all members are leaving, only the leader
// may. It could otherwise exit without having heard of the node, which would take the exit for a failure.
func mayAdmit(s Summary, node member.ID) bool {
	status := s.selfMember().Status
	if going(status) {
		return false
	}
	stays := func(m member.Member) bool { return settled(m.Status) && m.Status != member.Leaving }
	allLeave := status == member.Leaving && !slices.ContainsFunc(s.Members, stays)
	return !allLeave || s.leader == s.Self || s.Has(node)
}

// checkAdmission returns why this member ignores a Join, or nil.
func checkAdmission(s Summary, join Join) *rejection {
	switch {
	case !mayAdmit(s, join.Node), member.ShuttingDown(s.Members):
		return &rejection{reason: Departing}
	case join.ID != 0 && join.ID != s.ID:
		return &rejection{reason: OtherID}
	case s.tombstoned(join.Node):
		return &rejection{reason: WasRemoved}
	default:
		return nil
	}
}

// checkReleases returns an error if a node's release must not run beside that of some member. It skips
// members that are Down, and an earlier incarnation at the node's address, which the node replaces.
func checkReleases(cfg *Config, s *State, node member.ID, release string) error {
	for _, m := range s.Members {
		if m.Address == node.Address || m.Status == member.Down {
			continue
		}
		if err := cfg.CheckRelease(release, m.Release); err != nil {
			return fmt.Errorf("%w (member %v)", err, m.Address)
		}
	}
	return nil
}

// withJoiner returns the state in which the sender of a Join is a member.
//
// An earlier incarnation at its address has lost its port, and is removed in the same version. Waiting
// for convergence would lock the node out for as long as any other member is unreachable. A later
// incarnation means that the Join was overtaken by a restart of its sender.
func withJoiner(now time.Time, s *State, join Join, d *departures) (*State, *rejection) {
	switch present, occupied := s.at(join.Node.Address); {
	case present.ID == join.Node: // Its Welcome was lost.
		return s, nil
	case present.Replaces(join.Node) && present.Status != member.Down:
		return nil, rejectf(Outdated, "join of %v: a member that was started later, %v, is at its address; if not, "+
			"the clock there was set back, and the node gets in once that member is down", join.Node, present.ID)
	case occupied:
		s = s.remove(present.ID, now.UnixMilli(), d.endOfReplaced(s, present.ID))
	}
	return s.Update(newMember(join)), nil
}

func newMember(j Join) member.Member {
	roles := slices.Clone(j.Roles)
	sorting.Ascending(roles)
	return member.Member{
		ID: j.Node, Status: member.Joining, UpNumber: member.NeverUp,
		Roles: slices.Compact(roles), DataCenter: j.DataCenter, AppVersion: j.AppVersion, Release: j.Release,
	}
}
