package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node/bootstrap"
	"github.com/troupe-go/troupe/store"
)

// Nodes of release 0.5.0 and members without a store know no markers. The runner table stands in.

const (
	// polls is how often the table is read for a peer's write, which is due within 3 s.
	polls = 50
	// setupPolls gives a member that has just started the time to declare its stored work.
	setupPolls = 10
	// watchTimeout bounds the wait for a registration while the store fails.
	watchTimeout = time.Minute
)

// needsStore reports whether a node with these settings must have a store, for its downing lease.
func needsStore(settings []gossip.Setting) bool {
	return slices.ContainsFunc(settings, func(s gossip.Setting) bool {
		return s.Name == "Downing.Strategy" && strings.HasPrefix(s.Value, "lease-majority") && !strings.HasSuffix(s.Value, "Config.Leases")
	})
}

// checkByTable is check for a member that cannot look for a marker. One that may have no store is
// accepted only if no registered member can be asked instead.
func (g *Gate) checkByTable(peer member.ID, hasStore bool) error {
	if g.cfg.Private {
		return nil
	}
	registered, err := bootstrap.Registered(g.ctx, g.cfg.Store, g.cfg.Cluster)
	if err != nil {
		return err
	}
	if hasStore || slices.Contains(registered, peer) {
		return g.awaitRefresh(peer)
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

func (g *Gate) runs(id member.ID) bool {
	ctx, cancel := context.WithTimeout(g.ctx, time.Second)
	defer cancel()
	return id.Address != g.env.Self.Address && g.env.Endpoint.Probe(ctx, id) == nil
}

// awaitRefresh waits until a member extends its registration. In a copy, the time left only falls.
func (g *Gate) awaitRefresh(peer member.ID) error {
	before, err := g.timeLeft(peer)
	if err == nil {
		err = bootstrap.RequestRefresh(g.ctx, g.cfg.Store, g.cfg.Cluster)
	}
	if err != nil {
		return err
	}
	for range polls {
		wake.Sleep(g.ctx, pollEvery)
		left, err := g.timeLeft(peer)
		if err != nil || left > before {
			return err
		}
		before = left
	}
	return fmt.Errorf("%w, or member %v cannot reach it: it does not refresh its registration there", errUnshared, peer.Address)
}

// timeLeft returns how long a node's registration lasts, or 0 if it has none.
func (g *Gate) timeLeft(id member.ID) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(g.ctx, requestTimeout)
	defer cancel()
	live, err := g.cfg.Store.Live(ctx, g.cfg.Cluster)
	i := slices.IndexFunc(live, func(r store.LiveRunner) bool { return r.Incarnation == id.UID && r.Address == id.Address.String() })
	if err != nil || i < 0 {
		return 0, err
	}
	return live[i].Left, nil
}

func (g *Gate) noteSettings(joiner member.ID, settings []gossip.Setting) {
	const remembered = 64
	if !needsStore(settings) {
		g.locked(func() { g.storeless = append(g.storeless[max(0, len(g.storeless)-remembered+1):], joiner) })
	}
}

// mustRegisterFirst reports whether a joiner has a store, and has not checked it.
func (g *Gate) mustRegisterFirst(from member.ID, join gossip.Join) bool {
	var storeless bool
	g.locked(func() { storeless = slices.Contains(g.storeless, from) })
	shared := g.enabled() && !g.cfg.Private && needsStore(g.cfg.Agreed)
	return shared && !storeless && !usesMarkers(join.Release) && !g.isMember(from)
}

// awaitRegistration admits a node once it has registered here, which it does after a provisional
// welcome. Otherwise it stops by itself, because no member knows it.
func (g *Gate) awaitRegistration(join gossip.Join) {
	ctx, cancel := context.WithTimeout(g.ctx, watchTimeout)
	defer cancel()
	for misses := 0; misses < polls; {
		wake.Sleep(ctx, 2*pollEvery)
		if ctx.Err() != nil || g.isMember(join.Node) {
			return
		}
		left, err := g.timeLeft(join.Node)
		if left > 0 || misses >= setupPolls && g.sharesNothing(join.Node) {
			g.cfg.Deliver(gossip.Received{From: join.Node, Msg: join})
		} else if err == nil {
			misses++
		}
	}
	g.logRefusal(join.Node, "it has not registered in this node's database")
}
