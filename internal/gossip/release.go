package gossip

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/member"
)

// A member's release never changes, but nodes up to 0.4.0 drop it from the states that they pass on.
// It is therefore not part of a state's version. A node keeps every release that it has learned, and
// two nodes with the same version exchange states while their digests of known releases differ.

// withReleases returns the state with the releases that it lacks and the given members have. It
// returns s itself if there are none.
func (s *State) withReleases(known []member.Member) *State {
	var learned []member.Member
	for own, other := range pairs(s.Members, known, nodeOfMember) {
		if own == nil || other == nil {
			continue
		}
		if own.Release == "" && other.Release != "" {
			m := *own
			m.Release = other.Release
			learned = append(learned, m)
		}
	}
	if len(learned) == 0 {
		return s
	}
	return s.Update(learned...)
}

// releasesDigest identifies the set of members whose release is known. It is 0 for none.
func (s *State) releasesDigest() uint64 {
	known := make(ids, 0, len(s.Members))
	for i := range s.Members {
		if s.Members[i].Release != "" {
			known = append(known, s.Members[i].ID)
		}
	}
	return digest(known)
}

// keepsReleases reports whether the node that sent this state would keep the releases in an answer.
func (s *State) keepsReleases() bool {
	return slices.ContainsFunc(s.Members, func(m member.Member) bool { return m.Release != "" })
}

// checkReleases returns an error if a node must not join some member. It skips members that are
// down, and an earlier incarnation at the node's address, which the node replaces.
func (m *Machine) checkReleases(s *State, joiner member.ID, release string) error {
	for _, other := range s.Members {
		if other.Address == joiner.Address || other.Status == member.Down {
			continue
		}
		if err := m.cfg.CheckRelease(release, other.Release); err != nil {
			return fmt.Errorf("%w (member %v)", err, other.Address)
		}
	}
	return nil
}

// checkOwnRelease repeats the check until this node is Up, because two members may each have let in
// a node without knowing of the other. A node comes up only in a version that it has seen.
func (m *Machine) checkOwnRelease(s *State) error {
	self, _ := s.Member(m.cfg.Self)
	if self.Status != member.Joining && self.Status != member.WeaklyUp {
		return nil
	}
	return m.checkReleases(s, m.cfg.Self, m.cfg.Release)
}

// refuseJoin answers a join with the reason. Release 0.4.0 ignores that, and keeps asking.
func (m *Machine) refuseJoin(joiner member.ID, reason error) {
	refusal := m.ack(nil)
	refusal.Check, refusal.Refusal = Incompatible, reason.Error()
	m.send(joiner, refusal)
	m.notes = append(m.notes, JoinerRefused{joiner, refusal.Refusal})
}

// joinRefused stops this node if it still waits for the member that refuses it.
func (m *Machine) joinRefused(from member.ID, reason string) {
	if m.phase != waiting || from.Address != m.join.target {
		m.ignore(from, Late, "refusal")
		return
	}
	m.stop(JoinRefused, "%.1000s", reason)
}
