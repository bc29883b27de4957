package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func joinTogether(node *troupe.Node) (context.Context, error) {
	together := entity.Sharding{Strategy: placement.Together{}}
	return entity.Join(context.Background(), node, together, Racks, Wallets)
}

// All racks and wallets live on one of three nodes, so their transactions do not cross the network.
func Example_together() {
	db := store.NewMemory()
	cluster := ok(troupetest.Start(3, joinTogether, func(_ int, cfg *troupe.Config) { cfg.Store = db }))
	defer cluster.Close()
	app := cluster.App(2) // any node takes calls
	racks, wallets := Racks.From(app), Wallets.From(app)
	ok(Stack(app, racks, "a", 5))
	ok(Shift(app, racks, "a", Shipment{To: "b", Boxes: 3}))
	ok(Deposit(app, wallets, "ann", 1))

	home := racks.Region().Why(app, "a").Home
	fmt.Println(racks.Region().Why(app, "b").Home == home, wallets.Region().Why(app, "ann").Home == home)
	// Output: true true
}

var perTenant = entity.Sharding{Strategy: placement.Together{
	Group: func(id string) string { return entity.SplitID(id)[0] },
}}

// The racks and wallets of one tenant have the same shard number, and therefore the same node.
func Example_togetherInGroups() {
	node := ok(troupe.Start(context.Background(), troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()
	app := ok(entity.Join(context.Background(), node, perTenant, Racks, Wallets))
	rack := Racks.From(app).Region().ShardOf(entity.JoinID("acme", "a"))
	wallet := Wallets.From(app).Region().ShardOf(entity.JoinID("acme", "ann"))
	fmt.Println(rack == wallet)
	// Output: true
}
