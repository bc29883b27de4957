package custody

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// This file learns from the owners what has become of a custody's messages, and sends the rest.

type keptReport struct {
	*envelope.Report
	at time.Time
}

// claim asks the owners about the open messages. A custodian that stands by asks too, so that it gets
// the final report of an owner that cannot reach the acting one.
func (k *Custodian) claim(c *custody) {
	claims := map[[2]member.ID]uint64{}
	for _, h := range c.holdings {
		if last := h.lastOpen(); last > 0 && member.Lives(k.Routes.View(), h.Owner) {
			pair := [2]member.ID{h.Owner, h.Sender}
			claims[pair] = max(claims[pair], last)
		}
	}
	for pair, upto := range claims { // in any order
		owner, sender := pair[0], pair[1]
		if k.Links.Link(owner).Silence() < beatEvery {
			k.send(owner, claimRecord(sender, k.Self, upto), nil)
		}
	}
}

// Introduce names this leaving node's custodians to the owners of its messages. It must precede the
// emptying of the routes, after which this node acknowledges outcomes and ignores them. An owner that
// leaves before a custodian has asked would otherwise not know who needs its final report.
func (k *Custodian) Introduce(line, owners []member.ID) {
	for _, owner := range without(owners, k.Self) {
		for _, custodian := range line {
			k.send(owner, claimRecord(k.Self, custodian, 0), nil)
		}
	}
}

// ApplyReport takes an owner's report about another sender.
func (k *Custodian) ApplyReport(r *envelope.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hasEnded { // see Abandon
		return
	}
	now := time.Now()
	if r.IsFinal {
		// Two nodes can stand behind each other in different lines, and would pass it on without end.
		isSame := func(kept keptReport) bool { return kept.Owner == r.Owner && kept.Sender == r.Sender }
		if slices.ContainsFunc(k.reports, isSame) {
			return
		}
		k.reports = append(k.reports, keptReport{r, now})
		k.beatWithin(retention, now)
	}
	for _, c := range k.custodies { // in any order
		if c.state.isHolding() {
			k.apply(c, r, now)
		}
		if c.state == acting {
			k.adopt(c)
		}
	}
}

// apply frees the copies that an owner has handled. It passes a final report ahead, because that owner
// may have been cut off from the acting custodian.
func (k *Custodian) apply(c *custody, r *envelope.Report, now time.Time) {
	for _, h := range c.holdings {
		if h.Sender == r.Sender && h.Owner == r.Owner {
			k.refund(h.apply(r, now))
		}
	}
	for _, node := range c.ahead(k.Self) {
		if r.IsFinal && member.Lives(k.Routes.View(), node) {
			k.send(node, r.Record(), nil)
		}
	}
}

// judgeOwners stops waiting for the owners that are gone or silent.
func (k *Custodian) judgeOwners(c *custody, now time.Time) {
	view := k.Routes.View()
	for _, h := range c.holdings {
		switch {
		case h.lastOpen() == 0:
		case hasCrashed(view, h.Owner), c.isGone(view, h.Owner, now): // a crashed owner sends no final report
			h.doubt(!hasExited(view, h.Owner))
		case member.Lives(view, h.Owner) && now.Sub(h.heard) >= k.DeliverWithin:
			k.Accounts.DropCharged(message.DropUnconfirmed, message.ErrUnconfirmed, h.take()...)
		}
	}
}

// adopt gives the routes the holdings without open messages, unless this node is about to empty its routes.
func (k *Custodian) adopt(c *custody) {
	for _, h := range c.holdings {
		if k.isLeaving() || len(h.Items) == 0 || h.lastOpen() > 0 {
			continue
		}
		for i := range h.Items {
			c.adopted[h.Shard] = append(c.adopted[h.Shard], keyOf(h.Shard, &h.Items[i].Message))
		}
		k.Routes.Adopt(h.Shard, h.take())
	}
}

// forgetSettled forgets the adopted messages that the routes no longer have. A leaving node takes
// unsettled ones out of its routes, so it cannot tell.
func (k *Custodian) forgetSettled(c *custody) {
	if k.isLeaving() {
		return
	}
	for shard, keys := range c.adopted { // in any order
		unsettled := map[key]bool{}
		k.Routes.VisitAdopted(shard, func(m *message.Message) { unsettled[keyOf(shard, m)] = true })
		c.adopted[shard] = slices.DeleteFunc(keys, func(k key) bool { return !unsettled[k] })
		if len(c.adopted[shard]) == 0 {
			delete(c.adopted, shard)
		}
	}
}
