package admission

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/node/bootstrap"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// checkByTable is check for a member that has no store, and so cannot look for a marker. Its offer is
// accepted only if no member in the runner table can be asked instead.
func (g *Gate) checkByTable() error {
	if g.cfg.Private {
		return nil
	}
	registered, err := bootstrap.Registered(g.ctx, g.cfg.Store, g.cfg.Cluster)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(registered, g.runs); i >= 0 {
		return fmt.Errorf("the member is not registered, so %v has to", registered[i].Address)
	}
	return nil
}

// sharesNothing reports whether this node has no stored work, and its database knows neither the peer nor another member.
func (g *Gate) sharesNothing(peer member.ID) bool {
	if g.cfg.Use.Needed() {
		return false
	}
	registered, err := bootstrap.Registered(g.ctx, g.cfg.Store, g.cfg.Cluster)
	isOther := func(id member.ID) bool { return id != g.env.Self && (id.Address == peer.Address || g.isMember(id)) }
	return err == nil && !slices.ContainsFunc(registered, isOther)
}

func (g *Gate) runs(id member.ID) bool { return g.probe(id) == nil }

func (g *Gate) probe(id member.ID) error {
	if id.Address == g.env.Self.Address {
		return peerlink.ErrGone
	}
	ctx, cancel := context.WithTimeout(g.ctx, time.Second)
	defer cancel()
	return g.env.Endpoint.Probe(ctx, id)
}
