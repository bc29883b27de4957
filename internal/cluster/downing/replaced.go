package downing

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A successor at a member's address removes that member without a decision. The address may have moved
// while the member runs on behind a partition, though. Without the verdict log, nothing tells it to
// stop but its own strategy. Three rules therefore keep it from surviving beside this side:
//
//   - A member is replaced only if its side would lose; see [Resolver.MaySurvive].
//   - It counts for the other side until all members have seen its removal, as a downed member does.
//   - Members that were replaced at the same time through different nodes may win together. This side
//     then gives up.

// MaySurvive reports whether the strategy would keep a member that is cut off from this node, together
// with all other members that this node does not reach or has given up.
func (r *Resolver) MaySurvive(id member.ID) bool {
	if r.pause.allowed || r.settings.DryRun {
		return false
	}
	side := union(union(r.unreachable, r.givenUp()), []member.ID{id})
	// That side may not know this side's joiners, and would survive all the more without them.
	members := slices.DeleteFunc(r.withGivenUp(), func(m member.Member) bool {
		return m.UpNumber == member.NeverUp && !contains(side, m.ID)
	})
	others := member.SelectIDs(members, func(m member.Member) bool { return !contains(side, m.ID) })
	d := Decide(r.settings.Strategy, Situation{Self: id, Members: members, Unreachable: others})
	return !contains(d.Down, id)
}

// rememberReplaced keeps a member that a successor has removed, with its status from before any down.
func (r *Resolver) rememberReplaced(m member.Member) {
	if i := slices.IndexFunc(r.downed, func(d member.Member) bool { return d.ID == m.ID }); i >= 0 {
		m = r.downed[i]
	}
	hadVote := downable(m) && m.UpNumber != member.NeverUp && m.DataCenter == r.dataCenter
	if hadVote && !r.pause.allowed {
		r.replaced = append(r.replaced, m)
	}
}

// reviewReplaced runs after each view. If that has converged, no member is left on the side of the
// replaced ones.
func (r *Resolver) reviewReplaced(hasNew, converged bool) {
	if hasNew && len(r.replaced) > 1 && r.MaySurvive(r.replaced[0].ID) {
		r.outvoted = true
	}
	if converged {
		r.replaced = nil
	}
}
