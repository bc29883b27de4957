package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	searchEvery    = time.Second      // until this node is a member
	recheckEvery   = 15 * time.Second // later: who should be in the cluster and is not?
	requestTimeout = 3 * time.Second  // one look-up, or one question to the store
)

// watchSeeds tells the membership which seeds are not absent, though they do not
// answer. Where proxies stand in for nodes, to be hung up on says nothing.
func (n *Discovery) watchSeeds(ctx context.Context) time.Duration {
	if n.Joined() {
		<-ctx.Done() // A node that starts over bootstraps only if all members that it knew have restarted.
		return 0
	}
	for _, l := range n.Endpoint.Stats().Links {
		if l.Mismatch || l.HungUp && !n.cfg.NoCrashDetection {
			_ = n.Submit(ctx, gossip.SeedLocked{Address: l.Peer.Address}) // fails only at the end
		}
	}
	return n.cfg.JoinRetry / 4
}

// Discovery polls seeds, contacts and the store for nodes to join through, on one goroutine.
type Discovery struct {
	*node.Env
	cfg     Config
	cancel  context.CancelFunc // nil until started
	running sync.WaitGroup
	leave   func(context.Context) error // nil: there is nothing to leave

	lookup  atomic.Pointer[member.Wait]  // nil: the last lookup found nodes
	refused atomic.Pointer[member.Wait]  // not nil: running members refuse this node
	failure atomic.Pointer[storeFailure] // nil: the store answers, or there is none

	unreachable atomic.Pointer[member.Wait] // not nil: no registered member answers
	registered  atomic.Pointer[time.Time]   // when the last successful write of this node's row was sent

	refusal chan string // of capacity 1
	aliases aliases

	contacts  []member.Address // that were found last; owned by the goroutine, as is said
	lastRead  []driver.LiveRunner
	lastError string // the last trouble in the log
}

// start calls look until the seeker ends, each time after the pause that the last
// call gave.
func (n *Discovery) start(look func(context.Context) (pause time.Duration)) {
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	n.running.Go(func() {
		n.awaitCheck(ctx)
		for ctx.Err() == nil {
			wake.Sleep(ctx, look(ctx))
		}
	})
}

// awaitCheck returns once the node may use its database, or ctx has ended.
func (n *Discovery) awaitCheck(ctx context.Context) {
	for n.cfg.Unchecked && ctx.Err() == nil {
		switch err := startup.Check(ctx, n.cfg.Store, n.cfg.Name, n.cfg.MayAddCluster, n.Log); {
		case err == nil:
			n.failure.Store(nil)
			return
		case errors.Is(err, startup.ErrUnchecked):
			n.report(err)
		default:
			wake.Offer(n.refusal, err.Error())
		}
		wake.Sleep(ctx, searchEvery)
	}
}

// Close waits for what runs. A node that does not crash frees its place, if it
// can before ctx ends.
func (n *Discovery) Close(ctx context.Context, crash bool) {
	n.aliases.close()
	if n.cancel == nil {
		return
	}
	n.cancel()
	n.running.Wait()
	n.failure.Store(nil)
	if n.leave == nil || crash {
		return
	}
	if err := n.leave(ctx); err != nil {
		n.Log.Warn("this node's row stays in the store until it runs out", slog.Any("error", err))
	}
}

// seekContacts tells the membership which contacts there are.
func (n *Discovery) seekContacts(ctx context.Context) time.Duration {
	found := n.listed(ctx)
	in := gossip.JoinContacts{Contacts: found, Required: n.cfg.RequiredContacts, DualStack: n.dynamic(), Unanimous: Complete(n.cfg.Contacts)}
	in.Translated = n.aliases.onlyTranslated()
	if in.Unanimous && n.lastError != "" { // an outdated list is good for joining only
		in.Contacts = slices.DeleteFunc(slices.Clone(found), func(a member.Address) bool { return a == n.Self.Address })
	}
	_ = n.Submit(ctx, in) // fails only at the end
	if n.Joined() {
		return recheckEvery
	}
	return searchEvery
}

// listMembers gives a node that only calls the addresses of the members, until ctx ends. The store's list is
// complete, so seeds and contacts matter only while that is empty.
func (n *Discovery) listMembers(ctx context.Context) {
	n.awaitCheck(ctx)
	for ctx.Err() == nil {
		found, err := n.addresses(ctx)
		if err == nil && len(found) == 0 {
			found = n.listed(ctx)
		}
		if err == nil { // otherwise the last list stays, and the store reports its outage
			n.cfg.CallOnly.SetListed(found)
		}
		wake.Sleep(ctx, searchEvery)
	}
}

func (n *Discovery) addresses(ctx context.Context) (found []member.Address, err error) {
	if n.cfg.Store == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	live, err := n.live(ctx)
	for _, r := range live {
		if a := idOf(r.Runner).Address; sameMode(a, n.Self.Address) {
			found = append(found, a)
		}
	}
	return found, err
}

// live reads the rows that have not expired. It refuses this node if they show that it cannot link to the members.
func (n *Discovery) live(ctx context.Context) ([]driver.LiveRunner, error) {
	live, err := n.cfg.Store.Live(ctx, n.cfg.Name)
	if why := modeConflict(n.Self.Address, n.lastRead, live); why != "" {
		wake.Offer(n.refusal, why)
	}
	n.lastRead = live
	return live, err
}

// Refusal delivers the reason why the node must stop.
func (n *Discovery) Refusal() <-chan string { return n.refusal }

// Replaceable reports whether a new node may have bootstrapped another cluster, because this member's row has
// expired. With direct links, the new node asks such a member first and joins it.
func (n *Discovery) Replaceable() bool {
	if !relay.IsAddress(n.Self.Address) {
		return false
	}
	at := n.registered.Load()
	return n.Joined() && (at == nil || time.Since(at.Round(0)) > n.rowTTL() || time.Since(*at) > n.rowTTL())
}

// rowTTL returns how long this node's row lasts without a refresh.
func (n *Discovery) rowTTL() time.Duration {
	if relay.IsAddress(n.Self.Address) && n.cfg.AcceptablePause <= relayedTTL/2 {
		return relayedTTL
	}
	return registrationTTL
}

// listed are the nodes that the configuration leads to. When they cannot be
// found now, the last ones have to do.
func (n *Discovery) listed(ctx context.Context) []member.Address {
	if n.cfg.Contacts == nil {
		return n.aliases.translate(n.cfg.Seeds)
	}
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := n.cfg.Contacts.Find(try)
	n.explainLookup(len(found), err)
	if err != nil {
		before := n.lastError
		if n.lastError = err.Error(); n.lastError != before && ctx.Err() == nil { // a shutdown is no failure
			n.Log.Warn("discovery failed; using the previous contacts", slog.Any("error", err))
		}
		return n.contacts
	}
	n.contacts, n.lastError = n.withoutUnusedFamilies(n.aliases.translate(found)), ""
	return n.contacts
}

// Complete reports whether contacts lists every running node.
func Complete(contacts discover.Seeds) bool {
	r, ok := contacts.(discover.Registry)
	return ok && r.Complete()
}

// dynamic reports whether contacts are looked up, so that a node may appear under two addresses.
func (n *Discovery) dynamic() bool {
	_, static := n.cfg.Contacts.(discover.Static)
	return n.cfg.Contacts != nil && !static
}

// withoutUnusedFamilies drops the addresses of an IP family that no member uses, once this node has
// joined. The leader would otherwise invite the second address of each member for ever.
func (n *Discovery) withoutUnusedFamilies(found []member.Address) []member.Address {
	used := map[int]bool{0: true}
	for _, m := range n.View().Members {
		used[member.IPFamily(m.Address)] = true
	}
	if len(used) == 1 || !n.dynamic() {
		return found
	}
	return slices.DeleteFunc(slices.Clone(found), func(a member.Address) bool { return !used[member.IPFamily(a)] })
}

// explainLookup records a failed or empty lookup for Waits.
func (n *Discovery) explainLookup(found int, err error) {
	source := "Config.Contacts"
	if s, ok := n.cfg.Contacts.(fmt.Stringer); ok {
		source = s.String()
	}
	w := &member.Wait{What: member.WaitDiscovery, Since: time.Now()}
	if before := n.lookup.Load(); before != nil {
		w.Since = before.Since
	}
	switch {
	case err != nil:
		w.Why = fmt.Sprintf("the lookup of %s failed: %v", source, err)
	case found == 0:
		w.Why = fmt.Sprintf("the lookup of %s is empty: it does not even list this node", source)
		w.Act = "check the name or selector; a Kubernetes headless service needs publishNotReadyAddresses: true, " +
			"because a pod is not ready before it has joined"
	default:
		w = nil
	}
	n.lookup.Store(w)
}

// Waits reports a failing store, and a lookup or refusal that keeps this node from joining.
func (n *Discovery) Waits() []member.Wait {
	waits := n.storeWaits()
	for _, w := range []*member.Wait{n.lookup.Load(), n.refused.Load(), n.unreachable.Load()} {
		if w != nil && !n.Joined() && !n.IsEnding() {
			waits = append(waits, *w)
		}
	}
	return waits
}

// Config holds the parts of troupe.Config that discovery uses.
type Config struct {
	Name             string
	Seeds            []member.Address
	Contacts         discover.Seeds
	RequiredContacts int
	Store            store.Store
	NoCrashDetection bool
	Isolation        time.Duration // the time limit of an attempt to connect to a registered node
	JoinRetry        time.Duration
	AcceptablePause  time.Duration
	Agreed           []gossip.Setting
	Send             func(gossip.Packet)
	Answering        func() member.ClusterID // the cluster whose members answer this joining node, or zero
	CallOnly         *callonly.Contacts      // if set, it gets the addresses, and the node does not join
	Unchecked        bool                    // see startup.ErrUnchecked
	MayAddCluster    bool                    // see startup.Check
}

// Start begins to join. The membership loop's inbox must have room for one input.
func Start(env *node.Env, cfg Config) *Discovery {
	n := &Discovery{Env: env, cfg: cfg, refusal: make(chan string, 1)}
	n.aliases.ctx, n.aliases.stop = context.WithCancel(context.Background())
	n.aliases.listed, n.aliases.behind = cfg.Seeds, map[member.Address][]member.Address{}
	switch {
	case cfg.CallOnly != nil:
		var ctx context.Context
		ctx, n.cancel = context.WithCancel(context.Background())
		n.running.Go(func() { cfg.CallOnly.Run(ctx) })
		n.running.Go(func() { n.listMembers(ctx) })
	case cfg.Store != nil:
		e := newRegistration(n)
		e.cautious = cfg.Unchecked
		n.leave = e.leave
		n.start(e.step)
	case cfg.Contacts != nil:
		n.start(n.seekContacts)
	case len(cfg.Seeds) == 0:
		_ = n.Submit(context.Background(), gossip.JoinAddress{Address: n.Self.Address})
	default:
		_ = n.Submit(context.Background(), gossip.JoinSeeds{Seeds: cfg.Seeds})
		n.start(n.watchSeeds)
	}
	return n
}
