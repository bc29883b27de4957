//go:build full || acceptance

package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

var reshardEntities = flag.Int("reshard.entities", 10, "entities in the tests of resharding")

type pursePaid struct{ Cents int }

var (
	purses = entity.EventSourced("purse", func(n *int, e any) { *n += e.(pursePaid).Cents }, entity.Event[pursePaid]("paid"), entity.Attempts(1000))
	// payPurse fails temporarily for 100 cents or more, until the node is provided with an open gate.
	payPurse = entity.Method(purses, "pay", func(n *int, c entity.Ctx, cents int) (int, error) {
		if cents >= 100 && !entity.Get[*atomic.Bool](c).Load() {
			return 0, entity.ErrTemporary
		}
		c.Emit(pursePaid{cents})
		return *n, nil
	})
	purseCents = entity.View(purses, "cents", func(n *int, _ entity.None) (int, error) { return *n, nil })
	emptyPurse = entity.Method(purses, "delete", func(_ *int, c entity.Ctx, _ int) (int, error) { c.Delete(); return 0, nil })
)

// A resharding is a cluster of its own in a real database. It runs in real time.
type resharding struct {
	*testing.T
	ctx       context.Context
	url, name string
	ring      bool
	db        store.Store
	gate      atomic.Bool
}

func newResharding(t *testing.T, url string, db store.Store, ring bool) *resharding {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return &resharding{T: t, ctx: ctx, url: url, name: "c" + rand.Text(), ring: ring, db: db}
}

func (r *resharding) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *resharding) equal(what string, got, want any) {
	r.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fatalf("%s: got %.500s, want %.500s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (r *resharding) eventually(what string, want any, get func() any) {
	r.Helper()
	got := get()
	for ; fmt.Sprint(got) != fmt.Sprint(want) && r.ctx.Err() == nil; got = get() {
		time.Sleep(25 * time.Millisecond)
	}
	r.equal(what, got, want)
}

func (r *resharding) open() store.Store {
	db, err := openExisting(r.ctx, r.url, "", time.Minute)
	r.check(err)
	r.Cleanup(func() { _ = db.Close() })
	return db
}

func (r *resharding) startOn(db store.Store) *troupe.Node {
	r.Helper()
	const quick = 20 * time.Millisecond
	n, err := troupe.Start(r.ctx, troupe.Config{
		Name: r.name, NewCluster: r.name, Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: quick, LeaderActions: quick, Gossip: 5 * quick, JoinRetry: 5 * quick, AcceptablePause: time.Minute},
	})
	r.check(err)
	r.Cleanup(n.Kill)
	r.check(n.WhenUp(r.ctx))
	r.eventually("the node is registered", true, func() any {
		live, _ := db.Live(r.ctx, r.name)
		return len(live) >= len(n.View().Members)
	})
	entity.Provide(n, &r.gate)
	return n
}

func (r *resharding) start() *troupe.Node { return r.startOn(r.db) }

func (r *resharding) stop(nodes ...*troupe.Node) {
	r.Helper()
	for _, n := range nodes {
		r.check(n.Leave(r.ctx))
		// If the store is too slow for the removal, the registration has to expire.
		r.eventually("the node is registered", false, func() any {
			live, err := r.db.Live(r.ctx, r.name)
			return err != nil || strings.Contains(fmt.Sprint(live), n.ID().Address.String())
		})
	}
}

func (r *resharding) sharding(shards int) entity.Sharding {
	if r.ring {
		return entity.Sharding{Shards: shards, Ring: &shard.Ring{Lease: time.Minute, Poll: 100 * time.Millisecond}}
	}
	return entity.Sharding{Shards: shards}
}

func (r *resharding) join(n *troupe.Node, s entity.Sharding) *entity.Client[int] {
	r.Helper()
	c, err := purses.Join(n, s)
	r.check(err)
	return c.WithTimeout(2 * time.Minute)
}

// reshardCommands keeps the commands that run at once within PostgreSQL's connections.
var reshardCommands = make(chan struct{}, 8)

// command runs "troupe reshard", and checks its exit code and output.
func (r *resharding) command(typ string, shards, code int, texts ...string) {
	r.Helper()
	reshardCommands <- struct{}{}
	defer func() { <-reshardCommands }()
	var out strings.Builder
	got := run(r.ctx, nil, []string{"reshard", "--yes", "--cluster", r.name, r.url, typ, fmt.Sprint(shards)}, nil, &out, &out)
	r.equal("the exit code after "+out.String(), got, code)
	r.contains(out.String(), texts...)
}

func (r *resharding) contains(got string, texts ...string) {
	r.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			r.Fatalf("%q is missing from: %s", text, got)
		}
	}
}

func (r *resharding) storeRing(typ string) driver.TypeID {
	return driver.TypeID{Cluster: r.name, Type: typ}
}

func (r *resharding) record(typ string) shardlayout.Record {
	record, _, err := shardlayout.Read(r.ctx, r.db, r.storeRing(typ))
	r.check(err)
	return record
}

// purseIDs begins with an ID for which the default function returns a negative shard.
func purseIDs(n int) []string {
	ids := []string{"polygenelubricants"}
	for i := 1; i < n; i++ {
		ids = append(ids, fmt.Sprint("p", i))
	}
	return ids
}

func (r *resharding) each(ids []string, f func(id string) error) {
	r.Helper()
	var all sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		all.Go(func() { errs[i] = f(id) })
	}
	all.Wait()
	for _, err := range errs {
		r.check(err)
	}
}

func (r *resharding) pay(c *entity.Client[int], ids []string, key string, cents int) {
	r.Helper()
	r.each(ids, func(id string) error {
		_, err := payPurse(entity.WithKey(r.ctx, key), c, id, cents)
		return err
	})
}

func (r *resharding) wantCents(c *entity.Client[int], ids []string, want int) {
	r.Helper()
	for _, id := range ids {
		r.eventually("the cents of "+id, want, func() any {
			cents, err := purseCents(r.ctx, c, id, entity.None{})
			r.check(err)
			return min(cents, want)
		})
		cents, err := purseCents(r.ctx, c, id, entity.None{})
		r.equal("the cents of "+id, []any{cents, err}, []any{want, nil})
	}
}

// seed gives each purse one cent, with the key "first", and stops the cluster.
func (r *resharding) seed(ids []string, shards int) {
	r.Helper()
	n := r.start()
	r.pay(r.join(n, r.sharding(shards)), ids, "first", 1)
	r.stop(n)
}
