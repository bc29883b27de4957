package gossip

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/member"
)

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
