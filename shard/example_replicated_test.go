package shard_test

import (
	"context"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A remembered entity restarts on another node, without a message or a database.
func ExampleType_replicated() {
	started := make(chan troupe.ID, 8)
	cluster, err := troupetest.Start(2, func(node *troupe.Node) (*shard.Entities[any], error) {
		return shard.Join(node, shard.Type[any]{
			Name:       "watcher",
			Shards:     1,
			Replicated: true,
			Remember:   true,
			Protocol:   wire.MustProtocol[any](wire.Message("watch", "")),
			Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
				started <- node.ID()
				return func(*actor.Ctx[any], any) error { return nil }, nil
			},
		})
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()

	if err := cluster.App(0).Ref("door").Tell(context.Background(), "watch"); err != nil {
		panic(err)
	}
	first := <-started
	if err := cluster.Leave(cluster.Index(first)); err != nil {
		panic(err)
	}
	fmt.Println("moved:", <-started != first)
	// Output: moved: true
}
