package shard_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// Once a type has stored something, a node cannot declare another shard count. An unset count adopts
// the stored one.
func ExampleJoin_storedShardCount() {
	type ping struct{}
	db := store.NewMemory()
	for _, shards := range []int{64, 300, 0} {
		node, err := troupe.Start(context.Background(), troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			panic(err)
		}
		_, err = shard.Join(node, shard.Type[any]{
			Name: "device", Shards: shards, Remember: true,
			Protocol: wire.MustProtocol[any](wire.Message("ping", ping{})),
			Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
				return func(*actor.Ctx[any], any) error { return nil }, nil
			},
		})
		fmt.Printf("Shards %d: joined %v, conflict %v\n", shards, err == nil, errors.Is(err, shard.ErrLayout))
		node.Kill()
	}
	// Output:
	// Shards 64: joined true, conflict false
	// Shards 300: joined false, conflict true
	// Shards 0: joined true, conflict false
}
