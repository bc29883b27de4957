package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
)

var owners = flag.String("owners", "", `instead of limits, record the starts and stops of entities: "with" or "without" their types`)

// entitiesPerType is enough for each shard to have some.
const entitiesPerType = 32

// A tally calls an entity of one type.
type tally func(ctx context.Context, id string) error

func joinTally(node *troupe.Node, name string, ring *shard.Ring) tally {
	typ := entity.InMemory[int](name)
	touch := entity.Method(typ, "touch", func(*int, entity.Ctx, entity.None) (entity.None, error) { return entity.None{}, nil })
	client := must(typ.Join(node, entity.Sharding{Shards: 8, Ring: ring, RebalanceEvery: 200 * time.Millisecond, Observe: recordOwner}))
	return func(ctx context.Context, id string) error {
		_, err := touch(ctx, client, id, entity.None{})
		return err
	}
}

func recordOwner(e shard.Event) {
	switch e.Kind {
	case shard.EntityStarted:
		record(e.Type+"/"+e.ID, 1)
	case shard.EntityStopped:
		record(e.Type+"/"+e.ID, -1)
	}
}

// serveOwners answers commands until the end of its input.
func serveOwners(ctx context.Context, node *troupe.Node) {
	var tallies []tally
	if *owners == "with" {
		tallies = []tally{joinTally(node, "coordinated", nil), joinTally(node, "ring", &shard.Ring{Lease: 30 * time.Second})}
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		command, arg, _ := strings.Cut(lines.Text(), " ")
		n := must(strconv.Atoi(arg))
		switch command {
		case "members":
			await(ctx, func() bool { return hasMembersUp(node, n) })
		case "uncoordinated":
			await(ctx, func() bool { return !shard.Regions(node)[0].Registered() })
		case "call": // the first n entities
			callAll(ctx, tallies, n, check)
		case "try": // all entities, for n milliseconds
			brief, cancel := context.WithTimeout(ctx, time.Duration(n)*time.Millisecond)
			callAll(brief, tallies, entitiesPerType, func(error) {})
			cancel()
		}
	}
}

func hasMembersUp(node *troupe.Node, n int) bool {
	members := node.View().Members
	return len(members) == n && !slices.ContainsFunc(members, func(m troupe.Member) bool { return m.Status != troupe.Up })
}

func callAll(ctx context.Context, tallies []tally, entities int, result func(error)) {
	var calls sync.WaitGroup
	for _, call := range tallies {
		for id := range entities {
			calls.Go(func() { result(call(ctx, strconv.Itoa(id))) })
		}
	}
	calls.Wait()
}

func await(ctx context.Context, ok func() bool) {
	for !ok() {
		check(ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
}
