//go:build full || acceptance

package e2e_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/reshard"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/troupetest"
)

// No sample ID of a layout has a colon, so this Group returns all of them unchanged.
var byTenant = placement.Together{Group: func(id string) string {
	tenant, _, _ := strings.Cut(id, ":")
	return tenant
}}

func buyerOf(tenant int) string { return fmt.Sprint(tenant, ":ann") }
func shopOf(tenant int) string  { return fmt.Sprint(tenant, ":main") }

// wantBalance activates the buyer and the shop of each tenant, and checks that they have each payment once.
func (b *bank) wantBalance(tenants int) {
	b.t.Helper()
	const callers = 200
	var spent, earned atomic.Int64
	var all sync.WaitGroup
	for first := range callers {
		all.Go(func() {
			for i := first; i < tenants; i += callers {
				out, err1 := addBuyer(b.edge(), buyers.From(b.edge()), buyerOf(i), 0)
				in, err2 := addShop(b.edge(), shops.From(b.edge()), shopOf(i), 0)
				if err := errors.Join(err1, err2); err != nil {
					b.t.Error(err)
					return
				}
				spent.Add(int64(-out))
				earned.Add(int64(in))
			}
		})
	}
	all.Wait()
	if paid := b.paid.Load(); spent.Load() != paid || earned.Load() != paid {
		b.t.Errorf("after %d payments, buyers have spent %d and shops have earned %d", paid, spent.Load(), earned.Load())
	}
}

// underLoad makes payments within and across tenants while f runs, and returns the longest time that one took.
func (b *bank) underLoad(tenants int, f func()) time.Duration {
	var done atomic.Bool
	var all sync.WaitGroup
	longest := make([]time.Duration, 4)
	for caller := range longest {
		all.Go(func() {
			for i := caller; !done.Load(); i += 7919 {
				began := time.Now()
				b.pay(buyerOf(i%tenants), shopOf((i+caller%2)%tenants))
				longest[caller] = max(longest[caller], time.Since(began))
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	func() {
		defer done.Store(true)
		f()
	}()
	all.Wait()
	return slices.Max(longest)
}

// wantTogether checks that each tenant is on one node, and that so many nodes have tenants.
func (b *bank) wantTogether(tenants, nodes int) {
	b.t.Helper()
	b.wantBalance(tenants)
	used := map[int]int{}
	for i := range tenants {
		buyer, shop := b.hostOf(buyers, buyerOf(i)), b.hostOf(shops, shopOf(i))
		if buyer != shop {
			b.t.Fatalf("tenant %d is on nodes %d and %d", i, buyer, shop)
		}
		used[shop]++
	}
	for node, n := range used {
		if len(used) != nodes || n < tenants/nodes/2 {
			b.t.Fatalf("node %d has %d of the tenants %v; want even shares on %d nodes", node, n, used, nodes)
		}
	}
}

// wantMoves checks how often a shard has moved at most since the last call.
func (b *bank) wantMoves(limit int) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, hosts := range b.hosts {
		if len(hosts)-1 > limit {
			b.t.Fatalf("shard %s was on %v; want at most %d moves", name, hosts, limit)
		}
		b.hosts[name] = hosts[len(hosts)-1:]
	}
}

// deployAndCrash replaces three nodes, youngest first, and then kills the host. It returns the two pauses.
func deployAndCrash(t testing.TB, db store.Store, entities, shards int) (deployment, crash time.Duration) {
	b, tenants := newBank(t, db, 3, entity.Sharding{Strategy: placement.Together{}, Shards: shards, Idle: -1}), entities/2
	b.wantTogether(tenants, 1)
	deployment = b.underLoad(tenants, func() { b.deploy("2", 2, 1, 0) })
	b.wantTogether(tenants, 1)
	b.wantMoves(1)
	crash = b.underLoad(tenants, func() {
		b.Kill(b.hostOf(shops, shopOf(0)))
		time.Sleep(5 * time.Second)
		b.deploy("2", 2)
		time.Sleep(12 * time.Second) // until a rebalance
	})
	b.wantTogether(tenants, 1)
	b.wantMoves(1)
	return deployment, crash
}

func TestTogetherMovesOnceInADeploymentOrACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deployAndCrash(t, store.NewMemory(), tier.Size(1000, 100_000), tier.Size(60, 1000))
	})
}

func TestTogetherIsAdoptedAndRolledBack(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBank(t, store.NewMemory(), 3, entity.Sharding{Shards: 30})
			roll := func(version string, strategy placement.Strategy) {
				b.sharding.Strategy = strategy
				b.underLoad(200, func() { b.deploy(version, order...); time.Sleep(25 * time.Second) })
				time.Sleep(time.Minute)
			}
			b.wantBalance(200)
			roll("2", placement.Together{})
			b.wantTogether(200, 1)
			b.wantMoves(3)
			roll("3", placement.Together{})
			b.wantTogether(200, 1)
			b.wantMoves(2) // the host leaves before there is a newer node
			roll("1", nil)
			b.wantBalance(200)
			for _, i := range order {
				if n := len(shops.From(b.App(i)).Region().Hosted()); n != 10 {
					t.Errorf("after the rollback, node %d has %d of 30 shards", i, n)
				}
			}
		})
	}
}

func TestACanaryDoesNotSplitTypesThatAreTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t, store.NewMemory(), 3, entity.Sharding{Strategy: placement.Together{}, RollOut: 20 * time.Second})
		b.wantTogether(1, 1)
		b.deploy("2", 2)
		b.wantTogether(50, 1)
		time.Sleep(time.Minute)
		b.wantMoves(0)
	})
}

func TestGroupsStayTogetherAndSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t, store.NewMemory(), 4, entity.Sharding{Strategy: byTenant, Shards: 100})
		b.wantTogether(300, 4)
		for _, step := range []struct {
			change       func()
			nodes, moves int
		}{
			{func() { b.Kill(0) }, 3, 1},
			{func() { b.deploy("1", 0) }, 4, 1},
			{func() { b.deploy("2", 3, 2, 1, 0) }, 4, 2},
		} {
			b.underLoad(300, func() { step.change(); time.Sleep(25 * time.Second) })
			b.wantTogether(300, step.nodes)
			b.wantMoves(step.moves)
		}
	})
}

func TestTogetherRefusesWhatItCannotPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		b := newBank(t, db, 1, entity.Sharding{})
		b.pay("ann", "main")
		must(t, b.Leave(1))
		must(t, b.Leave(0))
		node := troupetest.New[int](t, 1, nil, func(_ int, c *troupe.Config) { c.Store = db }).Node(0)
		for _, c := range []struct {
			sharding entity.Sharding
			want     string
		}{
			{entity.Sharding{Strategy: placement.Together{}, Ring: new(shard.Ring)}, "Strategy and Ring are both set"},
			{entity.Sharding{Strategy: byTenant, ShardOf: placement.JavaHash}, "Group of placement.Together are both set"},
			{entity.Sharding{Strategy: placement.Together{Group: func(id string) string { return id[:5] }}}, "must take any id"},
			{entity.Sharding{Strategy: byTenant}, "troupe reshard"},
			{entity.Sharding{Strategy: &byTenant}, "troupe reshard"},
			{entity.Sharding{Strategy: placement.External{Otherwise: byTenant}}, "troupe reshard"},
		} {
			if _, err := shops.Join(node, c.sharding); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("with %#v: got %v, want %q", c.sharding.Strategy, err, c.want)
			}
		}
	})
}

func TestWhySuggestsTogetherForRemoteLocks(t *testing.T) {
	for _, strategy := range []placement.Strategy{nil, placement.Together{}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBank(t, store.NewMemory(), 3, entity.Sharding{Strategy: strategy, Shards: 30})
			b.wantBalance(100)
			for i := range 9 {
				b.Network().Delay(b.Address(i/3), b.Address(i%3), 10*time.Millisecond)
			}
			suggests := func() bool { return strings.Contains(fmt.Sprint(b.Node(0).Why()), "placement.Together") }
			for i := range 400 {
				b.pay(buyerOf(i%100), shopOf(i%97))
			}
			if got := suggests(); got != (strategy == nil) {
				t.Errorf("with strategy %v, the suggestion is made: %v", strategy, got)
			}
			for _, w := range b.Node(0).Why().Waits {
				if strings.Contains(w.Act, "placement.Together") && w.What != "running" {
					t.Errorf("the suggestion has the kind %q, which raises an alert", w.What)
				}
			}
			time.Sleep(11 * time.Second)
			if suggests() {
				t.Error("the suggestion outlasts the transactions")
			}
		})
	}
}

func TestReshardingGivesGroupsToStoredData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		before := newBank(t, db, 3, entity.Sharding{Shards: 100})
		for i := range 200 {
			before.pay(buyerOf(i), shopOf(i))
		}
		before.Close()
		time.Sleep(time.Minute)
		for _, typ := range []string{"buyer", "shop"} {
			must(t, reshard.Change{
				Store: db, Ring: driver.TypeID{Cluster: "troupe", Type: typ}, Shards: 100, Timeout: time.Second,
				Confirm: func(int) error { return nil }, Progress: func(string, int, int) {},
			}.Run(t.Context()))
		}
		after := newBank(t, db, 3, entity.Sharding{Strategy: byTenant})
		after.paid.Store(200)
		after.wantTogether(200, 3)
		// Kafka's hash of "foobar" is 1,357,151,166 without its sign bit. Stored data depends on this result.
		if got := shops.From(after.edge()).Region().ShardOf("foobar:main"); got != "67" {
			t.Errorf("the group foobar has shard %s, want 67", got)
		}
	})
}

// BenchmarkTogetherPause reports the slowest payment in real time, with 100,000 active entities on PostgreSQL.
func BenchmarkTogetherPause(b *testing.B) {
	db, err := postgres.Open(b.Context(), postgres.Config{URL: pgtest.New(b).URL()})
	must(b, err)
	b.Cleanup(func() { _ = db.Close() })
	deployment, crash := deployAndCrash(b, db, 100_000, 1000)
	b.ReportMetric(deployment.Seconds(), "s/deployment")
	b.ReportMetric(crash.Seconds(), "s/crash")
}
