package shard_test

import (
	"fmt"
	"strconv"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// Twelve workers run all the time. Each has a shard of its own, so four nodes get three each.
func ExampleType_always() {
	startWorker := func(*actor.Ctx[any]) (actor.Behavior[any], error) {
		return func(*actor.Ctx[any], any) error { return nil }, nil
	}
	workers := shard.Type[any]{
		Name:     "worker",
		Protocol: wire.MustProtocol[any](wire.Message("job", "")),
		Start:    startWorker,
		Ring:     new(shard.Ring),
		Always:   []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11"},
		Shards:   12,
		ShardOf: func(id string, shards int) int {
			number, _ := strconv.ParseUint(id, 10, 16) // 0 for an ID that is no number
			return int(number) % shards
		},
	}

	db := store.NewMemory()
	cluster, err := troupetest.Start(4, func(node *troupe.Node) (*shard.Entities[any], error) {
		return shard.Join(node, workers)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	if err != nil {
		panic(err)
	}
	defer cluster.Close()

	// The first node starts all workers, and hands them off as the others join.
	var spread [4]int
	for deadline := time.Now().Add(time.Minute); spread != [4]int{3, 3, 3, 3} && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
		for i := range spread {
			spread[i] = len(cluster.App(i).Region().Hosted())
		}
	}
	fmt.Println(spread)
	// Output: [3 3 3 3]
}
