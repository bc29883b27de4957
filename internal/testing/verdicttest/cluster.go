package verdicttest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	nodes   = 3
	shards  = 6
	timeout = time.Minute // of each step
)

var (
	storedCounters = entity.Stored[int]("stored")
	memoryCounters = entity.InMemory[int]("memory")
	addStored      = entity.Method(storedCounters, "add", add)
	addInMemory    = entity.Method(memoryCounters, "add", add)
)

func add(sum *int, _ entity.Ctx, n int) (int, error) {
	*sum += n
	return *sum, nil
}

// A cluster belongs to the goroutine of its test.
type cluster struct {
	*troupetest.Cluster[*entity.Client[int]]
	t     *testing.T
	open  func(*testing.T) store.Leases
	setup Setup
	name  string
	id    string       // of the cluster that the first node has bootstrapped
	log   store.Leases // the test's own connection

	reads    [nodes]*slotReads  // of the latest incarnations
	isolated [nodes]atomic.Bool // for links through the database
	count    int                // what each stored counter holds
}

func startCluster(t *testing.T, open func(*testing.T) store.Leases, setup Setup) *cluster {
	c := &cluster{t: t, open: open, setup: setup, name: rand.Text(), log: open(t)}
	c.Cluster = troupetest.New(t, nodes, c.join, c.configure)
	c.id = c.Node(0).View().Cluster.String()
	return c
}

// configure keeps the default AcceptablePause. A busy machine then causes no false verdict, and fast
// failover proposes a silent node before the resolver does.
func (c *cluster) configure(i int, cfg *troupe.Config) {
	const tick = 100 * time.Millisecond
	leases := c.open(c.t)
	c.reads[i] = &slotReads{Leases: leases}
	cfg.Name, cfg.Leases = c.name, c.reads[i]
	cfg.Times = troupe.Times{InitialDelay: tick, Gossip: 2 * tick, LeaderActions: tick, Reaper: tick, JoinRetry: 2 * tick, Heartbeat: 5 * tick}
	cfg.Downing.StableAfter = 2 * time.Second
	if c.setup != OnlyLeases {
		cfg.Store = leases.(store.Store)
	}
	if c.setup == Relay {
		cfg.Transport = transport.Relay{Store: lossyRelay{leases.(driver.Relay), &c.isolated[i]}}
	}
}

func (c *cluster) join(n *troupe.Node) (*entity.Client[int], error) {
	switch c.setup {
	case OnlyLeases:
		return memoryCounters.Join(n, entity.Sharding{Shards: shards})
	case Ring:
		return storedCounters.Join(n, entity.Sharding{Shards: shards, Ring: new(shard.Ring)})
	default:
		return storedCounters.Join(n, entity.Sharding{Shards: shards})
	}
}

// isolate cuts a node off from the others. It still reaches the store.
func (c *cluster) isolate(i int) {
	c.isolated[i].Store(true)
	c.Partition(i)
}

// restart ends all partitions, and waits until a new incarnation of a stopped node is Up.
func (c *cluster) restart(i int) {
	c.t.Helper()
	c.Heal()
	for j := range nodes {
		c.isolated[j].Store(false)
	}
	if err := c.Restart(i); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) ids(of ...int) map[troupe.ID]bool {
	ids := map[troupe.ID]bool{}
	for _, i := range of {
		ids[c.Node(i).ID()] = true
	}
	return ids
}

// readLog returns the last slot that is taken, and the members that the log names.
func (c *cluster) readLog() (position int, named map[troupe.ID]bool) {
	c.t.Helper()
	named = map[troupe.ID]bool{}
	for ; ; position++ {
		var h store.LeaseState
		c.await("the test has read a slot", func() bool { // A read may time out while it competes with a write.
			var err error
			h, err = c.log.Holder(c.t.Context(), fmt.Sprintf("%s/verdicts/%s/%d", c.name, c.id, position+1))
			return err == nil
		})
		if h.Token == 0 {
			return position, named
		}
		entry, err := verdict.ParseEntry(h.Owner)
		if err != nil || h.Token != 1 || named[entry.By] {
			c.t.Fatalf("slot %d holds %+v, %v; want token 1 and an entry by none of %v", position+1, h, err, named)
		}
		for _, id := range entry.Down {
			named[id] = true
		}
	}
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	for began := time.Now(); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) < timeout {
			continue
		}
		for i := range nodes {
			c.t.Logf("node %d: %v\n%v", i, c.Node(i).Err(), c.Node(i).Why())
		}
		c.t.Fatalf("timed out waiting until %s", what)
	}
}

func (c *cluster) awaitVerdict(i int) {
	c.t.Helper()
	c.await(fmt.Sprint("the log names node ", i), func() bool {
		_, named := c.readLog()
		return named[c.Node(i).ID()]
	})
}

func (c *cluster) expectLogNames(want map[troupe.ID]bool) {
	c.t.Helper()
	if _, named := c.readLog(); !maps.Equal(named, want) {
		c.t.Fatalf("the log names %v, want %v", named, want)
	}
}

func (c *cluster) expectDowned(i int) {
	c.t.Helper()
	c.await(fmt.Sprintf("node %d has stopped", i), func() bool { return !c.Running(i) })
	if err := c.Node(i).Err(); !errors.Is(err, troupe.ErrDowned) {
		c.t.Fatalf("node %d has stopped with %v, want ErrDowned", i, err)
	}
}

// expectServing waits until exactly these nodes run and form the original cluster. It then calls an
// entity in every shard through each of them.
func (c *cluster) expectServing(members ...int) {
	c.t.Helper()
	c.await(fmt.Sprint("the cluster consists of the nodes ", members), func() bool {
		for i := range nodes {
			isMember := slices.Contains(members, i)
			if c.Running(i) != isMember || isMember && !c.seesOnly(i, members) {
				return false
			}
		}
		return true
	})
	for _, i := range members {
		c.count++
		for id := range shards {
			c.expectAnswer(i, fmt.Sprint(id))
		}
	}
}

func (c *cluster) seesOnly(i int, members []int) bool {
	view, up := c.Node(i).View(), map[troupe.ID]bool{}
	for _, m := range view.Members {
		up[m.ID] = m.Status == troupe.Up
	}
	return view.Cluster.String() == c.id && maps.Equal(up, c.ids(members...))
}

// expectAnswer increments a counter through node i. A stored counter must have lost no increment.
func (c *cluster) expectAnswer(i int, id string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	method, isStored := addInMemory, c.setup != OnlyLeases
	if isStored {
		method = addStored
	}
	got, err := method(ctx, c.App(i), id, 1)
	if err != nil || isStored && got != c.count {
		c.t.Fatalf("call %d of counter %s through node %d = %d, %v\n%v", c.count, id, i, got, err, c.Node(i).Why())
	}
}
