package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// After a crash of all nodes, a new node need not wait for their rows to expire if it has two
// proofs: every registered incarnation refuses connections, and none answers a challenge in the
// store. Refusal alone is not enough, because a firewall may refuse for a running member, and a
// loopback address may be that of another machine. See "Restart after a crash of all nodes" in
// docs/design/start-and-stop.md.

const (
	// watchEvery is how often the members of a small cluster look for a challenge. In a larger one
	// they share the reads of watchers members.
	watchEvery = 250 * time.Millisecond
	watchers   = 4
	// challengeFor is how long members have to answer by refreshing their rows. Those of a version
	// that does not watch have refreshEvery more.
	challengeFor = time.Second

	challengeTTL = 2 * time.Second
	crashedTTL   = time.Hour // outlasts the leases of a crashed node

	sharedOwner = "troupe" // any node may take these leases, also while another has them
)

// The leases of the protocol. A cluster's members watch if its watched lease was ever acquired.
func challengeLease(cluster string) string    { return "troupe.challenge/" + cluster }
func watchedLease(cluster, id string) string  { return "troupe.watched/" + cluster + "/" + id }
func crashedLease(cluster, who string) string { return "troupe.crashed/" + cluster + "/" + who }

// Crashed reports whether a restart has proved that an incarnation, given as its ID's text, has
// stopped. Its leases may then be released.
func Crashed(ctx context.Context, leases store.Leases, cluster, incarnation string) (bool, error) {
	h, err := leases.Holder(ctx, crashedLease(cluster, incarnation))
	return h.Owner != "", err
}

// Registered returns the nodes that have a row, whether or not it has expired.
func Registered(ctx context.Context, db driver.Runners, cluster string) (ids []member.ID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	live, liveErr := db.Live(ctx, cluster)
	lapsed, lapsedErr := db.Lapsed(ctx, cluster)
	for _, r := range (table{live, lapsed}).runners() {
		ids = append(ids, idOf(r))
	}
	return ids, errors.Join(liveErr, lapsedErr)
}

// A table is the rows of a cluster's name.
type table struct {
	live   []driver.LiveRunner
	lapsed []driver.Runner
}

func (t table) runners() []driver.Runner {
	all := slices.Clone(t.lapsed)
	for _, r := range t.live {
		all = append(all, r.Runner)
	}
	sorting.Func(all, func(a, b driver.Runner) int { return idOf(a).Compare(idOf(b)) })
	return slices.Compact(all)
}

// refreshedWithin reports whether a row was written in the last d, by the store's clock.
func (t table) refreshedWithin(d time.Duration) bool {
	return slices.ContainsFunc(t.live, func(r driver.LiveRunner) bool { return r.Left > registrationTTL-d })
}

// idOf returns an ID without an address if the row's is invalid.
func idOf(r driver.Runner) member.ID {
	a, _ := member.ParseAddress(r.Address)
	return member.ID{Address: a, UID: r.Incarnation}
}

// A challenge is an attempt to prove that the registered nodes have crashed. The zero value is none.
type challenge struct {
	runners []driver.Runner // all of them have refused every probe since it began
	token   store.Token     // of the challenge lease; another one means that it had expired
	began   time.Time
	ends    time.Time
}

// proveCrash advances the challenge with a table that was read after the given time. It reports
// whether all nodes in it have crashed.
func (e *registration) proveCrash(ctx context.Context, t table, read time.Time) (bool, error) {
	before, runners := e.challenge, t.runners()
	e.challenge = challenge{}
	if e.n.cfg.NoCrashDetection || len(runners) == 0 || slices.ContainsFunc(runners, func(r driver.Runner) bool { return !e.refuses(ctx, r) }) {
		return false, nil
	}
	if e.refusedByLiving {
		e.challenge = challenge{runners: runners}
		e.explainRefusal(runners)
		return false, nil
	}
	try, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := challengeLease(e.row.Cluster)
	h, err := e.store.Acquire(try, name, sharedOwner, challengeTTL)
	if err == nil && h.Left < challengeTTL*3/4 {
		h, err = e.store.Renew(try, name, sharedOwner, h.Token, challengeTTL)
	}
	switch {
	case errors.Is(err, store.ErrLeaseLost):
		return false, nil
	case err != nil:
		return false, err
	case h.Token != before.token || !slices.Equal(runners, before.runners):
		return false, e.beginChallenge(try, runners, h.Token)
	}
	e.challenge = before
	if read.Before(before.ends) {
		return false, nil
	}
	// If a running member has refused, this network refuses for the living. Another challenge would
	// then succeed at the first moment at which the members cannot write to the store.
	e.refusedByLiving = t.refreshedWithin(read.Sub(before.began))
	return !e.refusedByLiving, nil
}

func (e *registration) beginChallenge(ctx context.Context, runners []driver.Runner, token store.Token) error {
	began := time.Now()
	watched, err := e.store.Holder(ctx, watchedLease(e.row.Cluster, runners[0].ClusterID))
	if err != nil {
		return err
	}
	lasts := challengeFor
	if watched.Token == 0 {
		lasts += refreshEvery
	}
	e.challenge = challenge{runners: runners, token: token, began: began, ends: time.Now().Add(lasts)}
	return nil
}

// refuses reports whether a row's address has no listener, or another incarnation.
func (e *registration) refuses(ctx context.Context, r driver.Runner) bool {
	ctx, cancel := context.WithTimeout(ctx, e.n.cfg.Isolation)
	defer cancel()
	id := idOf(r)
	if id.Address == e.n.Self.Address {
		return id != e.n.Self
	}
	return id.Host != "" && sameMode(id.Address, e.n.Self.Address) && errors.Is(e.n.Endpoint.Probe(ctx, id), peerlink.ErrGone)
}

// explainRefusal reports members that run although their addresses refuse this node.
func (e *registration) explainRefusal(runners []driver.Runner) {
	if e.n.refused.Load() != nil {
		return
	}
	w := &member.Wait{
		What: member.WaitDiscovery, Since: time.Now(),
		Why: fmt.Sprintf("members refresh their rows in the store, but all their addresses, such as %s, refuse this node", runners[0].Address),
		Act: "give every node an Advertise address that the others can reach, and check firewalls; " + relay.Advice,
	}
	e.n.refused.Store(w)
	e.n.Log.Warn("cannot join the running members", slog.String("why", w.Why), slog.String("act", w.Act))
}

// replace records the proof, frees the crashed nodes' rows and bootstraps the cluster. The store
// refuses that if any node has registered meanwhile.
func (e *registration) replace(ctx context.Context, t table) error {
	request := func(f func(context.Context) error) error {
		try, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return f(try)
	}
	runners := t.runners()
	for _, r := range runners {
		if err := request(func(ctx context.Context) error {
			_, err := e.store.Acquire(ctx, crashedLease(r.Cluster, idOf(r).String()), sharedOwner, crashedTTL)
			return err
		}); err != nil {
			return err
		}
	}
	for _, r := range t.live {
		if err := request(func(ctx context.Context) error { return e.store.Remove(ctx, r.Runner, r.Generation) }); err != nil {
			return err
		}
	}
	e.n.Log.Info("all registered nodes have crashed; bootstrapping the cluster again", slog.Int("nodes", len(runners)))
	e.cautious, e.began = false, time.Now()
	return e.found(ctx)
}

// challenged reports whether a new node doubts that this member runs. Errors count as no: the
// regular refresh reports them.
func (e *registration) challenged(ctx context.Context) bool {
	if relay.IsAddress(e.n.Self.Address) { // such a node's address never counts as refusing
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, challengeFor)
	defer cancel()
	h, err := e.store.Holder(ctx, challengeLease(e.row.Cluster))
	return err == nil && h.Owner != ""
}

// markWatched records once that this cluster's members answer challenges. Until that succeeds, a
// restart only takes longer.
func (e *registration) markWatched(ctx context.Context) {
	if e.watched {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, challengeFor)
	defer cancel()
	_, err := e.store.Acquire(ctx, watchedLease(e.row.Cluster, e.row.ClusterID), sharedOwner, time.Second)
	e.watched = err == nil
}

// watchInterval is the time between two calls of challenged on each member. One answer ends a challenge, so three or more
// members that all reach each other look half as often, which is still twice within challengeFor.
func watchInterval(v *member.View) time.Duration {
	least := watchEvery
	if len(v.Members) > 2 && len(v.Unreachable) == 0 {
		least = challengeFor / 2
	}
	return max(least, watchEvery*time.Duration(len(v.Members))/watchers)
}
