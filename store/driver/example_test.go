package driver_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func ExampleState_sampleKeys() {
	ctx, db := context.Background(), store.NewMemory()
	wallets := driver.TypeID{Cluster: "bank", Type: "wallet"}
	owner := driver.Ownership{Shard: wallets.Shard("737"), Epoch: driver.Epoch{Term: 1}}
	if _, err := db.Put(ctx, owner, "state/ann/balance", 0, []byte("5")); err != nil {
		panic(err)
	}
	fmt.Println(db.SampleKeys(ctx, wallets, "state/"))
	// Output: [{737 state/ann/balance}] <nil>
}

func ExampleState() {
	database, ctx := store.NewMemory(), context.Background()
	chat := driver.Shard{Cluster: "dadbot", Type: "Dad", ID: "320"}
	owner := driver.Ownership{Shard: chat, Epoch: driver.Epoch{Term: 3, N: 17}}
	if err := database.Claim(ctx, owner); err != nil { // before it reads
		fmt.Println(err)
		return
	}
	told, err := database.Get(ctx, chat, "told")
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = database.Put(ctx, owner, "told", told.Revision, []byte("the one about the horse"))
	fmt.Println("told:", err)

	heir := driver.Ownership{Shard: chat, Epoch: driver.Epoch{Term: 4, N: 1}}
	fmt.Println("claimed:", database.Claim(ctx, heir))
	_, err = database.Put(ctx, owner, "told", told.Revision+1, []byte("the one about the cow"))
	fmt.Println(err)
	// Output:
	// told: <nil>
	// claimed: <nil>
	// store: stale epoch: shard dadbot/Dad/320 is owned under epoch 4.1 now, not 3.17: the owner of then must stop
}
