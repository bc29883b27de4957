package sbrlease

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/store"
)

// priorityTTL outlasts the time between two calls of [priority.update].
const priorityTTL = observeEvery + 2*time.Second

// A priority is an advisory lease that the larger side's leader holds while it waits to decide.
// The smaller side writes no verdict meanwhile. Its delay alone is not enough,
// because the larger side may notice a partition several seconds later.
//
// Store errors are ignored: without this lease, the delay decides.
type priority struct {
	leases store.Leases
	name   string
	token  store.Token // zero unless this node may hold the lease; owned by the caller of update
}

// update acquires, renews or releases the lease to match v.
func (p *priority) update(ctx context.Context, strategy downing.Strategy, v *member.View) {
	ctx, cancel := context.WithTimeout(ctx, leaseTry)
	defer cancel()
	owner := v.Self.String()
	switch {
	case leadsLargerSide(strategy, v):
		if h, err := p.leases.Acquire(ctx, p.name, owner, priorityTTL); err == nil {
			p.token = h.Token
			_, _ = p.leases.Renew(ctx, p.name, owner, h.Token, priorityTTL)
		}
	case p.token != 0 && p.leases.Release(ctx, p.name, owner, p.token) == nil:
		p.token = 0
	}
}

// heldByOtherSide reports whether an unreachable member holds the lease.
func (p *priority) heldByOtherSide(ctx context.Context, v *member.View) bool {
	ctx, cancel := context.WithTimeout(ctx, leaseRead)
	defer cancel()
	h, err := p.leases.Holder(ctx, p.name)
	return err == nil && slices.ContainsFunc(v.Unreachable, func(id member.ID) bool { return id.String() == h.Owner })
}

// leadsLargerSide reports whether the viewer would write its verdict without a delay.
func leadsLargerSide(strategy downing.Strategy, v *member.View) bool {
	if v.Leader != v.Self || len(v.Unreachable) == 0 {
		return false
	}
	local := slices.DeleteFunc(slices.Clone(v.Members), func(m member.Member) bool { return m.DataCenter != v.DataCenter })
	d := downing.Decide(strategy, downing.Situation{
		Self: v.Self, Members: local, Unreachable: v.Unreachable, Observations: v.Observations, SeenBy: v.SeenBy, Wary: true,
	})
	return len(d.Down) > 0 && d.AcquireDelay == 0
}
