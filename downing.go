package troupe

import (
	"context"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/gossip"
	"github.com/troupe-go/troupe/internal/membership"
	"github.com/troupe-go/troupe/sbr"
)

// Downing is the [Event] that carries the split brain resolver's news: who was
// missed, who came back, and what was decided and why. See [sbr.Event].
type Downing = membership.Downing

// WhatIf tells which side would survive each split of the cluster as this node
// sees it, and how many members may crash at the same time.
func (n *Node) WhatIf() sbr.Outlook {
	v := n.View()
	var own []Member
	for _, m := range v.Members {
		if m.DataCenter == v.DataCenter {
			own = append(own, m)
		}
	}
	return sbr.WhatIf(n.cfg.Downing.Strategy, own)
}

// logDowning says what the resolver has to say. Noticing is rare enough: see
// [sbr.Noticed].
func (n *Node) logDowning(e Downing) {
	text := slog.String("what", e.News.String())
	switch e.News.(type) {
	case sbr.Noticed:
		n.log.Warn("members cannot be reached", text)
	case sbr.CameBack:
		n.log.Info("members can be reached again", text)
	case sbr.Decision:
		n.log.Warn("split brain resolver", text)
	}
}

// arbitrate starts or cancels the request for the downing lease.
func (n *Node) arbitrate(out membership.Output) {
	switch {
	case out.Acquire != nil:
		n.arbiter.ask(n.id, *out.Acquire, n.cfg.Downing.LeaseTime(len(n.View().Members)))
	case !n.core.AwaitsLease():
		n.arbiter.withdraw()
	}
}

// observeLease keeps track of the downing lease while all members are reachable.
func (n *Node) observeLease(ctx context.Context) {
	if _, used := n.cfg.Downing.Strategy.(sbr.LeaseMajority); !used {
		return
	}
	h, err := n.arbiter.holder(ctx, leaseTry)
	if err != nil || n.Paused() {
		return
	}
	v := n.View()
	for _, m := range v.Members {
		if m.DataCenter == v.DataCenter && !v.Reachable(m.ID) {
			return
		}
	}
	n.arbiter.history.observe(h)
}

// leaseAnswered steps the core with an answer of the arbiter.
func (n *Node) leaseAnswered(ans leaseAnswer) membership.Output {
	before := n.arbiter.won
	if ans.err == nil && (ans.late || !n.core.PausedSince().IsZero()) {
		ans.err = n.arbiter.history.check(ans.holding, ans.owner)
	}
	granted, current := n.arbiter.settle(ans, n.pulse.hasWoken())
	if ans.err != nil && n.core.AwaitsLease() {
		n.log.Warn("the lease that decides between the sides was not granted", slog.Any("error", ans.err))
	}
	if !current {
		return n.core.Step(time.Now(), gossip.Tick{})
	}
	out := n.core.LeaseReply(time.Now(), granted)
	if out.Release && before != ans.owner {
		n.arbiter.giveBack(ans)
	}
	return out
}
