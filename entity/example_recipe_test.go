package entity_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

var byTenant = entity.Sharding{
	Shards:   100,
	Strategy: placement.ConsistentHashing{},
	ShardOf: func(id string, shards int) int {
		tenant := entity.SplitID(id)[0]
		return placement.JavaHash(tenant, shards)
	},
}

// The entities of one tenant get the same shard in every type that is joined with byTenant.
func Example_relatedEntities() {
	node := ok(troupe.Start(context.Background(), troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()
	wallets := ok(Wallets.Join(node, byTenant))
	rooms := ok(Rooms.Join(node, byTenant))
	ann := wallets.Region().ShardOf(entity.JoinID("acme", "ann"))
	lobby := rooms.Region().ShardOf(entity.JoinID("acme", "lobby"))
	fmt.Println(ann == lobby)
	// Output: true
}

func TestTheEntitiesOfATenantShareANode(t *testing.T) {
	type clients struct {
		wallets *entity.Client[Wallet]
		rooms   *entity.Client[Room]
	}
	join := func(node *troupe.Node) (clients, error) {
		wallets := ok(Wallets.Join(node, byTenant))
		rooms, err := Rooms.Join(node, byTenant)
		return clients{wallets, rooms}, err
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, db := t.Context(), store.NewMemory()
		cluster := troupetest.New(t, 3, join, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		app := cluster.App(0)
		time.Sleep(time.Minute)
		// The opposite order keeps a strategy that takes turns from passing by chance.
		const tenants = 20
		for i := range tenants {
			ok(Deposit(ctx, app.wallets, fmt.Sprint(i, "/ann"), 1))
			ok(Say(ctx, app.rooms, fmt.Sprint(tenants-1-i, "/lobby"), "hello"))
		}
		used := map[troupe.ID]bool{}
		for i := range tenants {
			wallet := app.wallets.Region().Why(ctx, fmt.Sprint(i, "/ann")).Home
			room := app.rooms.Region().Why(ctx, fmt.Sprint(i, "/lobby")).Home
			used[wallet] = true
			if wallet != room {
				t.Errorf("tenant %d: the room is on %v, want it with the wallet on %v", i, room, wallet)
			}
		}
		if len(used) < 2 {
			t.Errorf("the tenants are on %v, want several nodes", used)
		}
	})
}
