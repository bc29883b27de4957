package membership

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// With the log, only an established member can remove others. One that is Up, but loses the older
// members before they have confirmed that, could never go on. So the rest of the node sees its
// promotion only once it is established, which normally takes one round trip. Until then it has hosted
// nothing, and can join again like any joiner.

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
