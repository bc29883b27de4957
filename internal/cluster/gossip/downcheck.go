package gossip

import "github.com/troupe-go/troupe/internal/basics/member"

// A DownCheck decides which members an operator may down through this node without forcing it. It is
// immutable, so any goroutine may use it. A [Down] that reaches the machine is always carried out.
//
// A data center admits and promotes members without the others, so only its established members know
// all that are Up. Any other node could down those that it lists, and a joiner would then start the
// data center again beside the rest. It is not enough to spare the last listed member, because two
// nodes could each down one of the last two.
type DownCheck struct {
	state                Perspective
	isEstablished        bool
	isBeforeAnyPromotion bool
}

// Refusal returns why this node must not down the member at an address, or "" if it may.
func (c *DownCheck) Refusal(at member.Address) string {
	p := c.state
	target, found := p.at(at)
	switch {
	case !found, target.ID == p.Self, target.Status == member.Down:
		return ""
	case c.isBeforeAnyPromotion:
		return ""
	case target.DataCenter != p.DataCenter:
		return "this node is in data center " + p.DataCenter
	case !c.isEstablished:
		return "this node is not Up yet"
	case !settled(p.selfMember().Status): // The others promote members without waiting for it.
		return "this node is " + p.selfMember().Status.String()
	default:
		return ""
	}
}
