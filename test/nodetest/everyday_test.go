//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/workflow"
)

var everydayRun = workflow.New("everyday", func(_ workflow.Ctx, n int) (int, error) { return n, nil })

// A busyCluster runs each kind of work on every node, with default settings, and measures how long it waits.
type busyCluster struct {
	*world
	db      *store.Memory
	setting string // "store", "leases" or "no store"
	nodes   []*troupe.Node
	names   int
	calls   sync.WaitGroup
	serial  atomic.Int64

	mu      sync.Mutex
	kinds   map[*troupe.Node]map[string]probe
	stores  map[*troupe.Node]*storetest.Faulty
	longest map[string]time.Duration
}

// A probe makes the i-th call of one kind.
type probe func(ctx context.Context, i int) error

func inBusyCluster(t *testing.T, setting string, size int, test func(*busyCluster)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) {
		c := &busyCluster{
			world: w, db: store.NewMemory(), setting: setting, longest: map[string]time.Duration{},
			kinds: map[*troupe.Node]map[string]probe{}, stores: map[*troupe.Node]*storetest.Faulty{},
		}
		w.seeds = []string{"n1:2552", "n2:2552", "n3:2552"}
		t.Cleanup(c.calls.Wait)
		for range size {
			c.nodes = append(c.nodes, c.addUp(c.newName()))
		}
		time.Sleep(25 * time.Second) // The coordinators rebalance every 10 s.
		test(c)
	})
}

func (c *busyCluster) newName() string {
	c.names++
	return fmt.Sprint("n", c.names)
}

// add starts a node with all types, and does not wait for it to join.
func (c *busyCluster) add(name string) *troupe.Node {
	db := storetest.NewFaulty(c.db)
	n := c.startWith(name, func(cfg *troupe.Config) {
		cfg.Seeds = c.seeds
		switch c.setting {
		case "store":
			cfg.Seeds, cfg.Store = nil, db
		case "leases":
			cfg.Leases = db
		}
	})
	kinds := c.joinTypes(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kinds[n], c.stores[n] = kinds, db
	return n
}

func (c *busyCluster) addUp(name string) *troupe.Node {
	c.t.Helper()
	n := c.add(name)
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := n.WhenUp(ctx); err != nil {
		c.t.Fatalf("%v\n%s", err, n.Why())
	}
	return n
}

func answer(*actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
	return func(a *actor.Ctx[countInstances], m countInstances) error { return m.Reply.Send(a, 1) }, nil
}

func (c *busyCluster) joinTypes(n *troupe.Node) map[string]probe {
	check := func(err error) {
		if err != nil {
			c.t.Fatal(err)
		}
	}
	ask := func(ctx context.Context, to actor.Ref[countInstances]) error {
		_, err := actor.Ask(ctx, to, countInstances{})
		return err
	}
	sharding, kinds := entity.Sharding{Shards: 10}, map[string]probe{}
	inMemory, err := volatile.Join(n, sharding)
	check(err)
	kinds["in memory"] = func(ctx context.Context, i int) error {
		_, err := addVolatile(ctx, inMemory, strconv.Itoa(i%20), 1)
		return err
	}
	for name, spread := range map[string]bool{"singleton": false, "spread": true} {
		one, err := singleton.Join(n, singleton.Type[countInstances]{Name: name, Spread: spread, Protocol: watchedProtocol, Start: answer})
		check(err)
		kinds[name] = func(ctx context.Context, _ int) error { return ask(ctx, one.Ref()) }
	}
	if c.setting != "store" {
		return kinds
	}
	stored, err := durable.Join(n, sharding)
	check(err)
	kinds["stored"] = func(ctx context.Context, i int) error {
		_, err := addDurable(ctx, stored, strconv.Itoa(i%20), 1)
		return err
	}
	unused, err := everydayUnused.Join(n, entity.Sharding{Shards: 1000, RebalanceEvery: -1})
	check(err)
	kinds["unused shard"] = func(ctx context.Context, i int) error {
		_, err := addUnused(ctx, unused, strconv.Itoa(i), 1)
		return err
	}
	runs, err := everydayRun.Join(n, sharding)
	check(err)
	kinds["new run"] = func(ctx context.Context, i int) error {
		return runs.Start(ctx, strconv.Itoa(i), i)
	}
	journal, err := persist.Open(n, persist.Model[int]{Name: "persistent"})
	check(err)
	startPersistent := func(a *actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
		e, err := persist.Recover(a, journal)
		return func(_ *actor.Ctx[countInstances], m countInstances) error {
			return persist.Respond(e, persist.Command{}, m.Reply, func(tx *persist.Tx[int]) (int64, error) { *tx.State++; return 1, nil })
		}, err
	}
	persistent, err := shard.Join(n, shard.Type[countInstances]{Name: "persistent", Shards: 10, Protocol: watchedProtocol, Start: startPersistent})
	check(err)
	kinds["persist"] = func(ctx context.Context, i int) error { return ask(ctx, persistent.Ref(strconv.Itoa(i%20))) }
	return kinds
}

var (
	everydayUnused = entity.Stored[int]("unused")
	addUnused      = entity.Method(everydayUnused, "add", increment)
)

// measure calls each kind of work from the nodes that callers returns, during an event and for a while after it.
// It fails if any call has waited for longer than limit.
func (c *busyCluster) measure(limit time.Duration, event func()) {
	c.t.Helper()
	ctx, stop := context.WithCancel(c.t.Context())
	done := wake.Go(func() {
		for wake.Sleep(ctx, 130*time.Millisecond) {
			c.callEach()
		}
	})
	time.Sleep(3 * time.Second)
	c.mu.Lock()
	clear(c.longest)
	c.mu.Unlock()
	event()
	time.Sleep(5 * time.Second)
	stop()
	<-done
	c.calls.Wait()
	for _, kind := range slices.Sorted(maps.Keys(c.longest)) {
		c.t.Logf("%s: %v", kind, c.longest[kind].Round(time.Millisecond))
		if c.longest[kind] > limit {
			c.t.Errorf("%s has waited for %v, want at most %v", kind, c.longest[kind], limit)
		}
	}
	if len(c.longest) < 3 {
		c.t.Errorf("only these kinds of work were measured: %v", c.longest)
	}
}

// callEach starts one call of each kind, from the next of the nodes that are Up.
func (c *busyCluster) callEach() {
	c.mu.Lock()
	defer c.mu.Unlock()
	callers := slices.DeleteFunc(slices.Clone(c.nodes), func(n *troupe.Node) bool { return !staysUp(n) })
	if len(callers) == 0 {
		return
	}
	i := int(c.serial.Add(1))
	from := callers[i%len(callers)]
	for kind, call := range c.kinds[from] {
		c.calls.Go(func() {
			began := time.Now()
			// A singleton's message is lost with its node, so each attempt is short. Entities redeliver.
			for time.Since(began) < time.Minute && c.isCaller(from) && attempt(c.t.Context(), call, i) != nil {
				time.Sleep(10 * time.Millisecond)
			}
			if c.isCaller(from) {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.longest[kind] = max(c.longest[kind], time.Since(began))
			}
		})
	}
}

func attempt(ctx context.Context, call probe, i int) error {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	return call(ctx, i)
}

func staysUp(n *troupe.Node) bool {
	self, _ := n.View().SelfMember()
	return n.Err() == nil && self.Status == troupe.Up
}

func (c *busyCluster) isCaller(n *troupe.Node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.nodes, n) && staysUp(n)
}

// swap replaces a node among the callers, or removes it if next is nil. It returns the former one.
func (c *busyCluster) swap(i int, next *troupe.Node) *troupe.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	former := c.nodes[i]
	if next == nil {
		c.nodes = slices.Delete(slices.Clone(c.nodes), i, i+1)
	} else {
		c.nodes[i] = next
	}
	return former
}

func (c *busyCluster) leave(n *troupe.Node) {
	c.t.Helper()
	if err := n.Leave(c.t.Context()); err != nil {
		c.t.Errorf("leave of %v: %v", n.ID(), err)
	}
}

// deploy replaces the nodes in turn. Each leaves when its successor is Up.
func (c *busyCluster) deploy() {
	for i := range c.nodes {
		c.seeds = []string{c.nodes[i].ID().Address.String()}
		c.leave(c.swap(i, c.addUp(c.newName())))
	}
}

func (c *busyCluster) killAndRestart(i int) {
	c.nodes[i].Kill()
	c.swap(i, c.addUp(c.nodes[i].ID().Host))
}

// crashInALoop starts a process again and again for 45 s, and kills it each time.
func (c *busyCluster) crashInALoop(lives, rests time.Duration, name func() string) (done <-chan struct{}) {
	return wake.Go(func() {
		for began := time.Now(); time.Since(began) < 45*time.Second; time.Sleep(rests) {
			n := c.add(name())
			time.Sleep(lives)
			n.Kill()
		}
	})
}

const (
	noWait     = 300 * time.Millisecond // one lost attempt
	oneFailure = 4500 * time.Millisecond
)

func TestEverydayEventsDelayWorkByAtMostAnEviction(t *testing.T) {
	events := map[string]struct {
		fewest int
		limit  time.Duration
		before func(*busyCluster)
		event  func(*busyCluster)
	}{
		"a deployment":           {1, noWait, nil, (*busyCluster).deploy},
		"the oldest leaves":      {2, noWait, nil, func(c *busyCluster) { c.leave(c.swap(0, nil)) }},
		"the oldest is killed":   {2, oneFailure, nil, func(c *busyCluster) { c.swap(0, nil).Kill() }},
		"the youngest is killed": {2, oneFailure, nil, func(c *busyCluster) { c.swap(len(c.nodes)-1, nil).Kill() }},
		"a kill and a restart":   {1, oneFailure, nil, func(c *busyCluster) { c.killAndRestart(0) }},
		"a host is lost": {2, oneFailure, nil, func(c *busyCluster) {
			lost := c.swap(0, nil)
			c.stores[lost].Set(storetest.Hang)
			c.part([]*troupe.Node{lost}, c.nodes)
		}},
		"a deployment just after a kill": {2, noWait, func(c *busyCluster) {
			c.killAndRestart(1)
			time.Sleep(5 * time.Second)
		}, (*busyCluster).deploy},
		"a deployment ten minutes after a kill": {2, noWait, func(c *busyCluster) {
			c.killAndRestart(1)
			time.Sleep(10 * time.Minute)
		}, (*busyCluster).deploy},
	}
	for name, tt := range events {
		for _, size := range []int{1, 2, 3, 5} {
			for _, setting := range []string{"store", "leases"} {
				// With Leases alone, a single node that restarts is a new cluster, and waits for its seeds.
				if size < tt.fewest || setting == "leases" && size != 3 {
					continue
				}
				t.Run(fmt.Sprintf("%s/%d nodes/%s", name, size, setting), func(t *testing.T) {
					t.Parallel()
					inBusyCluster(t, setting, size, func(c *busyCluster) {
						if tt.before != nil {
							tt.before(c)
						}
						c.measure(tt.limit, func() { tt.event(c) })
					})
				})
			}
		}
	}
}

func TestHealthyNodesServeBesideACrashLoop(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		size         int
		lives, rests time.Duration
		moves        bool // each start has another address
	}{
		{3, 300 * ms, 5000 * ms, false},
		{3, 300 * ms, 2700 * ms, false},
		{3, 300 * ms, 700 * ms, false},
		{3, 1500 * ms, 0, false},
		{3, 7000 * ms, 1000 * ms, false},
		{2, 300 * ms, 700 * ms, true},
		{2, 1200 * ms, 1800 * ms, true},
		{5, 1200 * ms, 1800 * ms, false},
	} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			t.Parallel()
			inBusyCluster(t, "store", tt.size, func(c *busyCluster) {
				name := func() string { return "looping" }
				if tt.moves {
					name = c.newName
				}
				var done <-chan struct{}
				// Until the loop is recognized, work that one incarnation has lost can go to the next.
				c.measure(3*oneFailure, func() {
					done = c.crashInALoop(tt.lives, tt.rests, name)
					time.Sleep(15 * time.Second)
				})
				// A new coordinator waits for the incarnation that it knows, and at most for the next.
				c.measure(2*oneFailure, func() {
					c.leave(c.swap(0, nil))
					<-done
				})
				c.sees(10*time.Second, c.nodes, c.nodes)
			})
		})
	}
}

func TestWithoutAStoreWorkMovesWithin25Seconds(t *testing.T) {
	for _, size := range []int{3, 5} {
		for name, event := range map[string]func(*busyCluster){
			"the oldest is killed":   func(c *busyCluster) { c.swap(0, nil).Kill() },
			"the youngest is killed": func(c *busyCluster) { c.swap(size-1, nil).Kill() },
			"a kill and a restart":   func(c *busyCluster) { c.killAndRestart(1) },
		} {
			t.Run(fmt.Sprintf("%s/%d nodes", name, size), func(t *testing.T) {
				t.Parallel()
				inBusyCluster(t, "no store", size, func(c *busyCluster) {
					c.measure(25*time.Second, func() { event(c) })
					time.Sleep(time.Minute)
					c.measure(noWait, c.deploy)
				})
			})
		}
	}
}

// The new nodes may be Up, although no older member has confirmed that.
func TestNewNodesSurviveTheLossOfAllOldOnes(t *testing.T) {
	for delay := time.Duration(0); delay < 2*time.Second; delay += 125 * time.Millisecond {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			inBusyCluster(t, "store", 2, func(c *busyCluster) {
				time.Sleep(delay / 2)
				leaves, killed := c.nodes[int(delay/125e6)%2], c.nodes[1-int(delay/125e6)%2]
				left := wake.Go(func() { _ = leaves.Leave(c.t.Context()) }) // The kill may keep it from ending gracefully.
				fresh := []*troupe.Node{c.add("n3"), c.add("n4")}
				time.Sleep(500*time.Millisecond + delay/2)
				killed.Kill()
				<-left
				time.Sleep(time.Minute)
				if err := errors.Join(fresh[0].Err(), fresh[1].Err()); err != nil {
					t.Fatal(err)
				}
				c.wantOneCluster(time.Minute, fresh)
			})
		})
	}
}
