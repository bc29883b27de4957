package gossip

import (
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
