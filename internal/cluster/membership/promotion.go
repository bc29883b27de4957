package membership

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// With the log, only an established member can remove others. One that is Up, but loses the older
// members before they have confirmed that, could never go on. So the rest of the node sees its
// promotion only once it is established, which normally takes one round trip. Until then it has hosted
// nothing, and can join again like any joiner.

// establish completes a promotion once this node has read the verdict on each member that it has seen removed.
//
// If the store loses a verdict, the removed members can write the opposite one. It does not name this
// node, which they have never known. So this node can notice that its side is overruled only if it has
// read the lost verdict.
func (c *Core) establish(now time.Time, out *Output) {
	if c.machine.AwaitsVerdicts() && len(c.removals.awaited()) == 0 {
		c.step(now, gossip.CaughtUp{}, out)
	}
}

// promotionWaits explains why this node is not established, if the log is the reason.
func (c *Core) promotionWaits() []member.Wait {
	if !c.machine.AwaitsVerdicts() {
		return nil
	}
	return []member.Wait{{
		What: member.WaitVerdict, Since: c.history.statuses[c.self].since,
		Why: "this node becomes Up once it has read the verdicts on the members that were removed since it joined",
		On:  member.Blockers(c.removals.awaited(), "is not named in the verdict log yet"),
		Act: "if it lasts, see that the store can be reached from here and takes writes",
	}}
}

// isUnconfirmed reports whether this node is Up in gossip, but not yet for its own components.
func (c *Core) isUnconfirmed() bool {
	v := c.machine.View()
	return c.usesLog && !c.machine.Established() && member.StatusIn(v, v.Self) == member.Up
}

// shown returns the view for the rest of the node.
func (c *Core) shown(v *member.View) *member.View {
	if !c.isUnconfirmed() {
		c.wasWeaklyUp = member.StatusIn(v, v.Self) == member.WeaklyUp
		return v
	}
	masked := *v
	masked.Members = slices.Clone(v.Members)
	self := &masked.Members[slices.IndexFunc(v.Members, func(m member.Member) bool { return m.ID == v.Self })]
	self.Status, self.UpNumber = member.Joining, member.NeverUp
	if c.wasWeaklyUp {
		self.Status = member.WeaklyUp
	}
	return &masked
}

// enforce returns the input that carries out the resolver's decision to down members.
func (c *Core) enforce(down []member.ID) gossip.Input {
	if c.isUnconfirmed() && slices.Contains(down, c.machine.View().Self) {
		return gossip.Rejoin{Why: "it has lost the older members before they confirmed that it is Up"}
	}
	return gossip.DownAll{Members: down}
}
