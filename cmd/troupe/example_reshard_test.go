package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A wallet keeps its balance and its idempotency keys when its type gets more shards.
func Example_reshard() {
	wallets := entity.Stored[int]("wallet")
	deposit := entity.Method(wallets, "deposit", func(cents *int, _ entity.Ctx, n int) (int, error) {
		*cents += n
		return *cents, nil
	})
	ctx, dir := context.Background(), ok(os.MkdirTemp("", "reshard"))
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "wallets.db")

	serve := func(shards int, keys ...string) {
		db := ok(sqlite.Open(ctx, sqlite.Config{Path: file}))
		defer db.Close()
		node := ok(troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)}))
		client := ok(wallets.Join(node, entity.Sharding{Shards: shards}))
		for _, key := range keys {
			fmt.Println(key, ok(deposit(entity.WithKey(ctx, key), client, "ann", 100)))
		}
		ok(0, node.Leave(ctx))
	}

	serve(3, "first")
	run(ctx, nil, []string{"reshard", "--yes", "sqlite:" + file, "wallet", "30"}, nil, os.Stdout, os.Stderr)
	serve(30, "first", "second")
	// Output:
	// first 100
	// wallet has 30 shards; start the nodes with Shards unset or set to that
	// first 100
	// second 200
}

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
