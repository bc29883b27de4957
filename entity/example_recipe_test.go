package entity_test

import (
	"context"
	"fmt"
	"slices"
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

// A BrokerRecord stands for a message of a broker's client library.
type BrokerRecord struct {
	Partition, Offset int
	Wallet            string
	Cents             int64
}

func (r BrokerRecord) Ack() error {
	_, err := fmt.Println("acknowledged", r.Offset)
	return err
}

func forwardRecord(ctx context.Context, wallets *entity.Client[Wallet], r BrokerRecord) error {
	key := fmt.Sprintf("payments/%d/%d", r.Partition, r.Offset)
	err := Deposit.SendDurable(entity.WithKey(ctx, key), wallets, r.Wallet, r.Cents)
	if err != nil {
		return err // retry this record before the next one
	}
	return r.Ack()
}

// A record that the broker delivers twice changes its entity once.
func Example_broker() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	wallets := ok(Wallets.In(sandbox))
	records := []BrokerRecord{{Offset: 1, Wallet: "ann", Cents: 250}, {Offset: 2, Wallet: "ann", Cents: 50}}
	for _, r := range slices.Repeat(records, 2) {
		err := forwardRecord(ctx, wallets, r)
		if err != nil {
			panic(err)
		}
	}
	fmt.Println(Settled.CallDurable(ctx, wallets, "ann", entity.None{}))
	// Output:
	// acknowledged 1
	// acknowledged 2
	// acknowledged 1
	// acknowledged 2
	// 300 <nil>
}
