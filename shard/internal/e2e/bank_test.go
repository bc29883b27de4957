//go:build full || acceptance

package e2e_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func add(sum *int, _ entity.Ctx, n int) (int, error) {
	*sum += n
	return *sum, nil
}

var (
	buyers    = entity.Stored[int]("buyer")
	shops     = entity.Stored[int]("shop")
	addBuyer  = entity.Method(buyers, "add", add)
	addShop   = entity.Method(shops, "add", add)
	payToShop = entity.Transaction(buyers, "pay", func(sum *int, c entity.Ctx, shop string) (int, error) {
		*sum--
		return addShop(c, shops.On(c), shop, 1)
	})
)

// A bank is a cluster with buyers and shops. A node starts with the current version and sharding.
// The last node is an additional one, which makes the calls and hosts nothing.
type bank struct {
	*troupetest.Cluster[context.Context]
	t        testing.TB
	version  string
	sharding entity.Sharding
	paid     atomic.Int64

	mu    sync.Mutex
	hosts map[string][]troupe.ID // the successive hosts of each shard, by type and shard
}

func newBank(t testing.TB, db store.Store, nodes int, sharding entity.Sharding) *bank {
	b := &bank{t: t, version: "1", sharding: sharding, hosts: map[string][]troupe.ID{}}
	b.Cluster = troupetest.New(t, nodes+1, b.join, func(i int, c *troupe.Config) {
		c.Store, c.AppVersion = db, b.version
		if i < nodes {
			c.Roles = []string{"host"}
		}
	})
	time.Sleep(3 * time.Second)
	return b
}

func (b *bank) join(n *troupe.Node) (context.Context, error) {
	sharding := b.sharding
	sharding.Role = "host"
	sharding.Observe = func(e shard.Event) {
		if e.Kind == shard.HomeLearned && e.Node == n.ID() {
			b.mu.Lock()
			defer b.mu.Unlock()
			key := e.Type + "/" + e.Shard
			b.hosts[key] = append(b.hosts[key], n.ID())
		}
	}
	return entity.Join(context.Background(), n, sharding, buyers, shops)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (b *bank) deploy(version string, nodes ...int) {
	b.t.Helper()
	b.version = version
	for _, i := range nodes {
		must(b.t, b.Restart(i))
		time.Sleep(2 * time.Second)
	}
}

func (b *bank) edge() context.Context { return b.App(b.Size() - 1) }

func (b *bank) pay(buyer, shop string) {
	b.paid.Add(1)
	if _, err := payToShop(b.edge(), buyers.From(b.edge()), buyer, shop); err != nil {
		b.t.Errorf("%s pays %s: %v", buyer, shop, err)
	}
}

// hostOf returns the number of the node that has most recently started an entity's shard.
func (b *bank) hostOf(typ *entity.Type[int], id string) int {
	region := typ.From(b.edge()).Region()
	b.mu.Lock()
	defer b.mu.Unlock()
	hosts := b.hosts[region.TypeName()+"/"+region.ShardOf(id)]
	return b.Index(hosts[len(hosts)-1])
}
