// Package indextest checks the promise of indexes on any store, under random commands, deletions, expiry,
// crashes, moves, builds and rollbacks.
package indextest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	nodes    = 3
	entities = 4 // of each kind
	patience = 3 * time.Minute
)

type run struct {
	t       *testing.T
	seed    uint64
	cluster *troupetest.Cluster[[]*kind]
	clock   atomic.Int64
	indexed atomic.Bool // the version that a starting node gets

	shares  atomic.Bool  // commands may want another entity's email
	sharing atomic.Int64 // such commands in progress

	histories [kinds][entities]history // each belongs to one writer
	searches  []search                 // belongs to the reader

	commands, duplicates, searched atomic.Int64
}

// Run works in a synctest bubble, and in real time. The seed fixes the operations, but not their timing.
func Run(t *testing.T, db store.Store, seed uint64) {
	r := &run{t: t, seed: seed}
	r.cluster = troupetest.New(t, nodes, r.join, func(_ int, c *troupe.Config) { c.Name, c.Store = fmt.Sprint("indexes", seed), db })
	ctx, stop := context.WithCancel(t.Context())
	var users sync.WaitGroup
	defer users.Wait()
	defer stop()
	for i := range kinds * entities {
		users.Go(func() { r.write(ctx, i%kinds, i/kinds) })
	}
	users.Go(func() { r.read(ctx) })
	r.operate(rand.New(rand.NewPCG(seed, 0)))
	stop()
	users.Wait()
	r.checkHistories()
	r.await("the expiry of all entries", func() bool { return r.equalsStates(expiring, false) })
	r.await("indexes that equal the states", func() bool { return r.equalsStates(stored, true) && r.equalsStates(eventSourced, true) })
	t.Logf("seed %d: %d commands, %d duplicates, %d searches", seed, r.commands.Load(), r.duplicates.Load(), len(r.searches))
}

func (r *run) join(n *troupe.Node) (all []*kind, err error) {
	for which := range kinds {
		k := declare(which, r.indexed.Load())
		k.client, err = k.typ.Join(n, entity.Sharding{Shards: 6})
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

// operate deploys the indexes, crashes a node, rolls some nodes back and deploys again.
func (r *run) operate(random *rand.Rand) {
	r.awaitMore("commands", &r.commands, 30)
	r.deploy(random, true, random.Perm(nodes))
	r.share(true)
	r.restart(random.IntN(nodes), true)
	r.share(false)
	some := random.Perm(nodes)[:1+random.IntN(nodes)]
	r.deploy(random, false, some)
	r.deploy(random, true, some)
	r.share(true)
}

func (r *run) deploy(random *rand.Rand, indexed bool, order []int) {
	r.indexed.Store(indexed)
	for _, i := range order {
		r.restart(i, random.IntN(3) == 0)
	}
}

func (r *run) restart(i int, crash bool) {
	if crash {
		r.cluster.Kill(i)
	}
	if err := r.cluster.Restart(i); err != nil {
		r.t.Fatal(err)
	}
	for _, k := range r.cluster.App(i) {
		_ = k.client.Region().Move(r.t.Context(), k.client.Region().ShardOf(idOf(i)), r.cluster.Address(i)) // it may be moving already
	}
	r.awaitMore("commands", &r.commands, 30)
}

// share starts or stops the commands that compete for emails. Without a ready index they would all succeed.
func (r *run) share(on bool) {
	for which := range kinds {
		r.await("a ready index", func() bool {
			_, err := r.search(r.cluster.App(0)[which], which, 1)
			return err == nil
		})
	}
	r.shares.Store(on)
	r.await("the last competing command", func() bool { return on || r.sharing.Load() == 0 })
	if on {
		r.awaitMore("duplicates", &r.duplicates, 5)
		r.awaitMore("searches", &r.searched, 12)
	}
}

func (r *run) awaitMore(what string, count *atomic.Int64, more int64) {
	want := count.Load() + more
	r.await("more "+what, func() bool { return count.Load() >= want })
}

func (r *run) await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > patience {
			r.t.Fatalf("seed %d: waited in vain for %s", r.seed, what)
		}
	}
}

func idOf(n int) string { return fmt.Sprint("u", n) }

func (r *run) write(ctx context.Context, which, n int) {
	random := rand.New(rand.NewPCG(r.seed, uint64(1+which*entities+n)))
	h := history{{}}
	for version := 1; ctx.Err() == nil; version++ {
		r.sharing.Add(1) // first, so that share cannot miss this command
		shares := r.shares.Load()
		if !shares {
			r.sharing.Add(-1)
		}
		last := h[len(h)-1].to
		if which == expiring { // it may have lost its email
			last.Email = ""
		}
		c := change{span{began: r.clock.Add(1)}, nextUser(random, last, version, idOf(n), shares)}
		err := r.set(random, which, idOf(n), version, c.to)
		if shares {
			r.sharing.Add(-1)
		}
		c.ended = r.clock.Add(1)
		switch {
		case err == nil:
			h = append(h, c)
		case errors.Is(err, entity.ErrDuplicate) && c.to.Email != idOf(n) && c.to.Email != last.Email:
			r.duplicates.Add(1)
		default:
			r.t.Errorf("seed %d: from %v to %v: %v", r.seed, last, c.to, err)
		}
		r.commands.Add(1)
		time.Sleep(time.Duration(random.IntN(3)) * expireAfter * 2 / 3)
	}
	r.histories[which][n] = h
}

func nextUser(random *rand.Rand, u user, version int, ownEmail string, shares bool) user {
	if random.IntN(6) == 0 {
		return user{}
	}
	u.Version = version
	if u.Group == "" || random.IntN(3) == 0 {
		u.Group = fmt.Sprint("g", random.IntN(3))
	}
	if shares && random.IntN(2) == 0 {
		u.Email = fmt.Sprint("shared", random.IntN(2))
	} else if u.Email == "" || random.IntN(4) == 0 {
		u.Email = ownEmail
	}
	return u
}

// set repeats a command until it has an outcome.
func (r *run) set(random *rand.Rand, which int, id string, version int, to user) (err error) {
	ctx := entity.WithKey(r.t.Context(), fmt.Sprint(version))
	node := random.IntN(nodes)
	for began := time.Now(); time.Since(began) < patience; node++ {
		k := r.cluster.App(node % r.cluster.Size())[which]
		_, err = k.set(ctx, k.client.WithTimeout(10*time.Second), id, to)
		if entity.OutcomeOf(err) >= entity.Rejected {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

func (r *run) read(ctx context.Context) {
	random := rand.New(rand.NewPCG(r.seed, 1000))
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		which := random.IntN(kinds)
		k := r.cluster.App(random.IntN(nodes))[which]
		if k.indexes == nil {
			continue
		}
		s, err := r.search(k, which, random.IntN(len(fields)))
		if err == nil {
			r.searches = append(r.searches, s)
			r.searched.Add(1)
		}
	}
}

func (r *run) search(k *kind, which, field int) (search, error) {
	s := search{span{began: r.clock.Add(1)}, which, field, map[string][]user{}}
	for e, err := range k.indexes[field].Find(r.t.Context(), k.client.WithTimeout(time.Second), entity.IndexQuery{}) {
		if err != nil {
			return s, err
		}
		s.found[e.ID] = append(s.found[e.ID], e.Value)
	}
	s.ended = r.clock.Add(1)
	return s, nil
}

func (r *run) checkHistories() {
	var errs []error
	for _, s := range r.searches {
		for n, h := range r.histories[s.kind] {
			errs = append(errs, h.checkSearch(s, idOf(n)))
		}
	}
	for _, all := range r.histories[:expiring] {
		for n, h := range all {
			for _, other := range all[:n] {
				errs = append(errs, h.checkUnique(other))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		r.t.Errorf("seed %d: %.2000v", r.seed, err)
	}
}

// equalsStates compares both indexes of a kind with a scan of its entities. If they are final, a difference
// fails the test; otherwise all must have expired.
func (r *run) equalsStates(which int, final bool) bool {
	k, states := r.cluster.App(0)[which], map[string][]user{}
	for id, err := range k.client.IDs(r.t.Context(), "") {
		if err != nil || !final {
			return false
		}
		u, err := k.get(r.t.Context(), k.client, id, entity.None{})
		if err != nil {
			return false
		}
		states[id] = []user{u}
	}
	for field := range fields {
		s, err := r.search(k, which, field)
		if err != nil {
			return false
		}
		if !maps.EqualFunc(s.found, states, slices.Equal) {
			r.t.Errorf("seed %d: index %d of kind %d has %v, and the states are %v", r.seed, field, which, s.found, states)
		}
	}
	return true
}
