package store_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

func ExampleMemory_SampleKeys() {
	ctx, db := context.Background(), store.NewMemory()
	wallets := store.Ring{Cluster: "bank", Type: "wallet"}
	owner := store.Tenure{Shard: wallets.Shard("737"), Epoch: store.Epoch{Term: 1}}
	if _, err := db.Put(ctx, owner, "state/ann/balance", 0, []byte("5")); err != nil {
		panic(err)
	}
	fmt.Println(db.SampleKeys(ctx, wallets, "state/"))
	// Output: [{737 state/ann/balance}] <nil>
}
