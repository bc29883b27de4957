package cassandra_test

import (
	"context"
	"fmt"
	"os"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/cassandra"
)

func ExampleOpen() {
	ctx := context.Background()
	// For example, cassandra://127.0.0.1/shop?replication=1
	db, err := cassandra.Open(ctx, cassandra.Config{URL: os.Getenv("CASSANDRA_URL")})
	if err != nil {
		panic(err)
	}
	defer db.Close()
	node, err := troupe.Start(ctx, troupe.Config{Name: "shop", Store: db})
	if err != nil {
		panic(err)
	}
	// Join entity types, tasks, workflows and projections here.
	fmt.Println(node.WhenUp(ctx), node.Leave(ctx))
}

// Carts have no projection, so their events need no copy. Orders share eight feeds, which are written in batches.
func ExampleOpen_feeds() {
	// For example, cassandra://127.0.0.1/shop?replication=1
	url := os.Getenv("CASSANDRA_URL") + "&feeds=cart:0&feeds=order:8"
	db, err := cassandra.Open(context.Background(), cassandra.Config{URL: url})
	if err != nil {
		panic(err)
	}
	// Start a node with db here.
	fmt.Println(db.Close())
}
