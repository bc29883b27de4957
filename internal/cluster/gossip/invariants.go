package gossip

import "github.com/troupe-go/troupe/internal/basics/member"

// brokenInvariant names a guarantee of the package that a step has broken, or returns "". No input can
// cause that, because messages are validated.
func brokenInvariant(before *State, after Perspective) string {
	switch s := after.State; {
	case s == before:
		return ""
	case hasDuplicateAddress(s.Members):
		return "two members at one address"
	case !s.Has(after.Self):
		return "self is no member"
	case !onlyMembers(s, s.Seen, nodeOfID):
		return "a stranger has seen it"
	case !onlyMembers(s, s.Version, nodeOfCount):
		return "the clock counts a stranger"
	case !onlyMembers(s, s.Table.rows, nodeOfRow):
		return "a stranger observes"
	case s.ID != before.ID: // This node has joined, perhaps after it has lost another cluster.
		return ""
	default:
		return illegalTransition(before, s)
	}
}

func illegalTransition(before, after *State) string {
	if shared(before.Members, after.Members) {
		return ""
	}
	for was, is := range pairs(before.Members, after.Members, nodeOfMember) {
		switch {
		case was == nil && before.tombstoned(is.ID):
			return "a removed member is back"
		case was != nil && is != nil && life[is.Status] < life[was.Status]:
			return "a status went back"
		}
	}
	return ""
}

func hasDuplicateAddress(sorted []member.Member) bool {
	for i := 1; i < len(sorted); i++ {
		if sorted[i-1].Address == sorted[i].Address {
			return true
		}
	}
	return false
}

// onlyMembers reports whether all nodes of a sorted list are members.
func onlyMembers[T any](s *State, list []T, node func(*T) *member.ID) bool {
	members := s.Members
	for i := range list {
		id := *node(&list[i])
		for len(members) > 0 && members[0].ID.Compare(id) < 0 {
			members = members[1:]
		}
		if len(members) == 0 || members[0].ID != id {
			return false
		}
	}
	return true
}
