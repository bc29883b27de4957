package downing

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// No strategy downs an Exiting member, and the others remove it as soon as they cannot reach it. Its
// handoff may take longer than their margin, so it needs a limit of its own when it is cut off.

// followExit notes since when this node has been Exiting without being sure of its side. It is sure
// again once it misses no member, and a member that stays has survived. Missing no member is not
// enough, because a losing side may have downed the winners as well as itself.
func (r *Resolver) followExit(now time.Time) {
	i, ok := r.find(r.self)
	isExiting := ok && r.members[i].Status == member.Exiting
	switch {
	case !isExiting:
		r.stranded = time.Time{}
	case r.unreached.unsettled > 0:
		r.stranded = timing.Earliest(r.stranded, now)
	case slices.ContainsFunc(r.members, downable):
		r.stranded = time.Time{}
	}
}

// exitOverdueAt returns when this Exiting node must down itself, or zero. A pause is not enough,
// because the tasks of its handoff would run on.
func (r *Resolver) exitOverdueAt() time.Time {
	if r.stranded.IsZero() || r.settings.DryRun {
		return time.Time{}
	}
	return r.stranded.Add(r.settings.stopWithin(r.size()))
}

// abandonExit is the decision of an Exiting node whose time is up.
func (r *Resolver) abandonExit() Decision {
	d := r.decision(DownSelf, "this node is exiting, and the members that it cannot reach may have removed it")
	d.Down = []member.ID{r.self}
	return d
}
