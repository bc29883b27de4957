package member

import (
	"slices"
	"sort"
)

// Select returns the members for which keep is true, in their order.
func Select(members []Member, keep func(Member) bool) (kept []Member) {
	for _, m := range members {
		if keep(m) {
			kept = append(kept, m)
		}
	}
	return kept
}

// SelectIDs returns the IDs of the members for which keep is true, in their order.
func SelectIDs(members []Member, keep func(Member) bool) (ids []ID) {
	for _, m := range members {
		if keep(m) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Find returns the member with an ID from a list that is sorted by ID.
func Find(members []Member, id ID) (Member, bool) {
	i, ok := sort.Find(len(members), func(i int) int { return id.Compare(members[i].ID) }) // copies no members, which are large
	if !ok {
		return Member{}, false
	}
	return members[i], true
}

// Absent reports whether the node is not a member of the view.
func Absent(v *View, id ID) bool {
	_, ok := v.Member(id)
	return !ok
}

// ShuttingDown reports whether any of the members takes part in a shutdown of the whole cluster.
func ShuttingDown(members []Member) bool {
	return slices.ContainsFunc(members, func(m Member) bool {
		return m.Status == PreparingForShutdown || m.Status == ReadyForShutdown
	})
}
