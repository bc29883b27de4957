package downing

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// situation is what the strategy decides by: all that is known, but for what
// was said by nodes that this side has lost touch with since.
func (r *Resolver) situation() Situation {
	current := r.current()
	return Situation{
		Self:         r.self,
		Members:      r.candidates(),
		Unreachable:  union(r.accused(current), r.othersDowned()),
		Observations: current,
		SeenBy:       r.seen,
		Wary:         true,
	}
}

// rememberDowned keeps a member's status from before its down, for [Resolver.candidates]. Every node
// does so, because the leader may have downed itself too. With the verdict log, counting decides nothing.
func (r *Resolver) rememberDowned(id member.ID) {
	i, ok := r.find(id)
	if ok && !r.pause.allowed && downable(r.members[i]) {
		r.downed = append(r.downed, r.members[i])
	}
}

// othersDowned returns the other members that [Resolver.candidates] restores. They count as unreachable
// even if no suspicion of them is left, as when the only node that suspected them is Down too.
func (r *Resolver) othersDowned() []member.ID {
	if r.unreached.downable == 0 {
		return nil
	}
	return r.givenUp()
}

// givenUp returns, in order, the other members that were downed or replaced, and may not know it.
func (r *Resolver) givenUp() []member.ID {
	return sorted(member.SelectIDs(slices.Concat(r.downed, r.replaced), func(m member.Member) bool { return m.ID != r.self }))
}

// candidates returns the members, with those that have been downed as they were before. Until they
// are removed, a member that is now unreachable may not have heard of that, and may count them for its
// side. Two decisions in a row could otherwise turn a minority into a majority.
func (r *Resolver) candidates() []member.Member {
	if r.unreached.downable == 0 {
		return slices.Clone(r.members)
	}
	return r.withGivenUp()
}

// withGivenUp returns, in order, the members with the downed and replaced ones as they were before.
func (r *Resolver) withGivenUp() []member.Member {
	members := slices.Concat(r.members, r.replaced)
	for _, was := range r.downed {
		if i, ok := r.find(was.ID); ok {
			members[i] = was
		}
	}
	sorting.Func(members, func(a, b member.Member) int { return a.ID.Compare(b.ID) })
	return members
}

// accused are the unreachable without those that only the lost hold for it,
// and that have seen the membership: they are here. A cluster of a hundred has
// always somebody who is suspected by mistake, and if the partition comes
// before that is taken back, it never will be.
func (r *Resolver) accused(current []member.Observation) []member.ID {
	_, before := ends(r.observations)
	_, still := ends(current)
	here := intersect(subtract(before, still), sorted(r.seen))
	return slices.DeleteFunc(slices.Clone(r.unreachable), func(id member.ID) bool {
		i, _ := r.find(id)
		return contains(here, id) && r.members[i].Status != member.Down
	})
}

// current are the observations without those of nodes that this side has lost
// touch with: unreachable ones that have not seen the membership. They are from
// before the partition and cannot be taken back. In a cluster of three whose
// last news is that the other two do not reach each other, a node that gets
// isolated then would hold both for indirectly connected, down them, and
// survive beside them.
func (r *Resolver) current() []member.Observation {
	seen := sorted(r.seen)
	if !contains(seen, r.self) {
		return r.observations // nobody tells who has seen what
	}
	return slices.DeleteFunc(slices.Clone(r.observations), func(o member.Observation) bool {
		return contains(r.unreachable, o.Observer) && !contains(seen, o.Observer)
	})
}
