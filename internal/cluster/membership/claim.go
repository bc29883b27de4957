package membership

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
)

const (
	// unlistedFor is how long a read of the log lets an unlisted member act. It spans three reads.
	unlistedFor = 3 * readAtRest
	// claimWait is how long others must wait for unlistedFor to have passed on any clock.
	claimWait = unlistedFor + unlistedFor/6
)

// A claim keeps a data center from starting a second time beside members that the others do not list.
//
// A data center admits and promotes members without the others. If an operator downs its last listed
// member, it seems empty, although unlisted members may run there. So the joiner that would start it
// again first claims it in the verdict log, and then waits. Each earlier member stops when it reads the
// claim. An unlisted member that cannot read the log pauses before that wait is over.
type claim struct {
	claimedAt  time.Time // when this node read its own claim; zero if it has none that counts
	superseded bool      // another node has started this node's data center again

	isListed bool       // all members of the other data centers have known this node
	listedBy member.Set // those that have seen a version with this node, until then
	actUntil time.Time  // while it is not listed
}

// observe takes a new view.
func (c *claim) observe(v *member.View) {
	if !c.claimedAt.IsZero() && hasSeniors(v) {
		c.claimedAt = time.Time{}
	}
	if c.isListed {
		return
	}
	foreign := member.SelectIDs(v.Members, func(m member.Member) bool {
		return m.DataCenter != v.DataCenter && m.Status != member.Down && m.Status != member.Exiting
	})
	listedBy := slices.DeleteFunc(slices.Clone(foreign), func(id member.ID) bool {
		return !c.listedBy.Has(id) && !member.Set(v.SeenBy).Has(id)
	})
	c.listedBy, c.isListed = listedBy, len(listedBy) == len(foreign)
}

// follow takes what an answer of the store has changed in the log.
func (c *claim) follow(now time.Time, v *member.View, log *verdict.Log) {
	for _, e := range log.TakeClaims() {
		writer, isMember := v.Member(e.By)
		switch {
		case e.Claims != v.DataCenter:
		case isMember && writer.UpNumber != member.NeverUp: // This node belongs to the writer's side.
		case hasSeniors(v):
			c.superseded = true
		case e.By == v.Self:
			c.claimedAt = now
		}
	}
	if log.LostClaim(v.DataCenter) {
		c.claimedAt = time.Time{}
	}
	if readAt := log.CurrentAt(); !readAt.IsZero() {
		c.actUntil = timing.Later(c.actUntil, readAt.Add(unlistedFor))
	}
}

// hasSeniors reports whether this node's data center has a member that has been Up, and still takes part.
func hasSeniors(v *member.View) bool {
	return slices.ContainsFunc(v.Members, func(m member.Member) bool {
		stays := m.Status != member.Down && m.Status != member.Exiting
		return m.DataCenter == v.DataCenter && m.UpNumber != member.NeverUp && stays
	})
}

// holds reports whether this node's claim is old enough for it to promote the first members.
func (c *claim) holds(now time.Time) bool {
	return !c.claimedAt.IsZero() && now.Sub(c.claimedAt) >= claimWait
}

// cutOff returns when this node must pause because it may have missed a claim, or zero.
func (c *claim) cutOff(established bool) time.Time {
	if c.isListed || !established {
		return time.Time{}
	}
	return c.actUntil
}

// wantedClaim returns the data center that this node must claim now, or "". If the store loses a
// claim, the members that it has let start write it again.
func (c *Core) wantedClaim() string {
	r, dataCenter := c.removals, c.machine.View().DataCenter
	isFirst := r.claim.claimedAt.IsZero() && c.machine.NeedsClaim()
	if isFirst || r.log.LostClaim(dataCenter) && c.machine.Established() {
		return dataCenter
	}
	return ""
}

// claimWaits explains the waits that concern a claim.
func (c *Core) claimWaits(now time.Time) []member.Wait {
	if c.removals == nil {
		return nil
	}
	const act = "if it lasts, see that the store can be reached from here and takes writes"
	switch cutOff := c.removals.claim.cutOff(c.machine.Established()); {
	case c.machine.NeedsClaim():
		return []member.Wait{{
			What: member.WaitVerdict, Since: c.history.joining(c.machine.View()), Act: act,
			Why: "this node starts its data center, so it claims that in the verdict log, and gives any unlisted members " +
				claimWait.String() + " to stop",
		}}
	case timing.Due(cutOff, now):
		return []member.Wait{{
			What: member.WaitStore, Since: cutOff, Act: "restore the store, or the links to the other data centers",
			Why: "this node is paused, because it cannot read the verdict log, and the other data centers may not know it",
		}}
	default:
		return nil
	}
}
