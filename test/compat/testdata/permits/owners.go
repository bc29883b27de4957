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

type visitor string

func (v visitor) CallerName() string { return string(v) }

// A tally calls an entity of one type.
type tally func(ctx context.Context, id string) error

func joinTally(node *troupe.Node, name string, ring *shard.Ring) tally {
	typ := entity.InMemory[int](name, entity.KeepOnMove())
	touch := entity.Method(typ, "touch", func(*int, entity.Ctx, entity.None) (entity.None, error) { return entity.None{}, nil })
	listed := entity.Push[[]visitor](typ, "listed")
	entity.OnPresence(typ, func(_ *int, c entity.Ctx, present []visitor) error {
		listed(c, present)
		return nil
	})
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
		case "call": // the first n entities
			callAll(ctx, tallies, n)
		}
	}
}

func hasMembersUp(node *troupe.Node, n int) bool {
	members := node.View().Members
	return len(members) == n && !slices.ContainsFunc(members, func(m troupe.Member) bool { return m.Status != troupe.Up })
}

func callAll(ctx context.Context, tallies []tally, entities int) {
	var calls sync.WaitGroup
	for _, call := range tallies {
		for id := range entities {
			calls.Go(func() { check(call(ctx, strconv.Itoa(id))) })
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
