//go:build full || acceptance

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A coordinator that cannot reach the store chooses its own term, and counts its epochs from a large number. The store
// may give the same term to a new cluster. If the former one claims shards before it learns that it was replaced, the
// new cluster's epochs are far below the stored ones, and counting on would never get above them.
func TestShardsRecoverFromAClaimUnderAnUnconfirmedTerm(t *testing.T) {
	for name, sharding := range map[string]entity.Sharding{"coordinator": {Shards: 2}, "ring": {Shards: 2, Ring: &shard.Ring{}}} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", nodes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db := store.NewMemory()
					cluster := troupetest.New(t, nodes, func(n *troupe.Node) (context.Context, error) {
						return entity.Join(t.Context(), n, sharding, buyers)
					}, func(_ int, c *troupe.Config) { c.Store = db })
					addToBuyers(t, cluster, 1)
					for _, id := range []string{"0", "1"} {
						claimInSameTerm(t, db, driver.TypeID{Cluster: cluster.Node(0).Name(), Type: "buyer"}.Shard(id))
					}
					addToBuyers(t, cluster, 2)
				})
			})
		}
	}
}

// claimInSameTerm claims a shard as a coordinator does that has chosen the term of the shard's owner for itself.
func claimInSameTerm(t *testing.T, db store.Store, s driver.Shard) {
	err := db.Claim(t.Context(), driver.Ownership{Shard: s, Epoch: driver.Epoch{N: 1}})
	stale, ok := errors.AsType[*driver.StaleEpochError](err)
	if !ok {
		t.Fatalf("the lowest claim of %v: %v; want a stale epoch", s, err)
	}
	must(t, db.Claim(t.Context(), driver.Ownership{Shard: s, Epoch: driver.Epoch{Term: stale.Highest.Term, N: 12345<<32 + 1}}))
}

// addToBuyers adds 1 to several buyers, and checks their sums.
func addToBuyers(t *testing.T, cluster *troupetest.Cluster[context.Context], want int) {
	for i := range 8 {
		id := fmt.Sprint(i)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		got, err := addBuyer(ctx, buyers.From(cluster.App(i%cluster.Size())), id, 1)
		cancel()
		if err != nil || got != want {
			t.Fatalf("buyer %s has %d, %v; want %d", id, got, err, want)
		}
	}
}
