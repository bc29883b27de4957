//go:build full || acceptance

package e2e_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/troupetest"
)

// modulo is a custom strategy whose choice depends on the number of regions.
type modulo struct{}

func (modulo) Name() string { return "modulo" }

func (modulo) Allocate(s placement.State, name string) (troupe.ID, bool) {
	n, _ := strconv.Atoi(name)
	return s.Regions[n%len(s.Regions)].ID, true
}

func (m modulo) Rebalance(s placement.State, inProgress []string) (moves []string) {
	for _, r := range s.Regions {
		for _, name := range r.Shards {
			home, _ := m.Allocate(s, name)
			if home != r.ID && !slices.Contains(inProgress, name) {
				moves = append(moves, name)
			}
		}
	}
	return moves
}

func TestAStrategyThatCountsRegionsComesToRestBesidePins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, entity.Sharding{Strategy: modulo{}}, nil)
		must(t, f.Leave(2))
		must(t, f.move("0", 1))
		f.callAll()
		must(t, f.Restart(2))
		time.Sleep(time.Minute)
		f.callAll()
		f.forget()
		time.Sleep(time.Minute)
		f.callAll()
		if starts := f.forget(); len(starts) > 0 {
			t.Errorf("devices have restarted: %v", starts)
		}
		if got := len(f.hosted(2)); got != fleetShards/3 {
			t.Errorf("the new node has %d shards, want %d", got, fleetShards/3)
		}
	})
}

// pairs is a custom strategy that keeps each odd shard with the even one before it, and moves them together.
type pairs struct{}

func (pairs) Name() string { return "pairs" }

func compareSizes(a, b placement.Region) int { return len(a.Shards) - len(b.Shards) }

func (pairs) Allocate(s placement.State, name string) (troupe.ID, bool) {
	n, _ := strconv.Atoi(name)
	for _, r := range s.Regions {
		if n%2 == 1 && slices.Contains(r.Shards, strconv.Itoa(n-1)) {
			return r.ID, true
		}
	}
	return slices.MinFunc(s.Regions, compareSizes).ID, true
}

func (pairs) Rebalance(s placement.State, inProgress []string) []string {
	fullest, emptiest := slices.MaxFunc(s.Regions, compareSizes), slices.MinFunc(s.Regions, compareSizes)
	if len(inProgress) > 0 || s.Hold() != "" || compareSizes(fullest, emptiest) < 4 {
		return nil
	}
	for _, name := range fullest.Shards {
		n, _ := strconv.Atoi(name)
		follower := strconv.Itoa(n + 1)
		if n%2 == 0 && slices.Contains(fullest.Shards, follower) {
			return []string{name, follower}
		}
	}
	return nil
}

func TestACustomStrategyMovesAPairOfShardsToACanary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		devices := entity.InMemory[int]("device")
		read := entity.Method(devices, "read", func(n *int, _ entity.Ctx, _ int) (int, error) { return *n, nil })
		// Two handoffs can end in either order, but pairs keeps a pair together only if its even shard is placed first.
		entity.OnActivate(devices, func(_ *int, c entity.Ctx) (func(), error) {
			n, err := strconv.Atoi(c.ID())
			return func() { time.Sleep(time.Duration(n%2) * 100 * time.Millisecond) }, err
		})
		sharding := entity.Sharding{Shards: 4, Strategy: pairs{}, RollOut: 20 * time.Second}
		sharding.ShardOf = func(id string, shards int) int {
			n, _ := strconv.ParseUint(id, 10, 16)
			return int(n) % shards
		}
		join := func(n *troupe.Node) (*entity.Client[int], error) { return devices.Join(n, sharding) }
		c := troupetest.New(t, 2, join, func(i int, c *troupe.Config) { c.AppVersion = strconv.Itoa(1 + i) })
		must(t, c.Leave(1))
		for i := range sharding.Shards {
			_, err := read(t.Context(), c.App(0), strconv.Itoa(i), 0)
			must(t, err)
		}
		must(t, c.Restart(1))
		time.Sleep(2 * time.Minute)
		var moved []string
		for _, s := range c.App(1).Region().Hosted() {
			moved = append(moved, s.Shard)
		}
		slices.Sort(moved)
		if !slices.Equal(moved, []string{"0", "1"}) {
			t.Errorf("the canary has the shards %v, want the pair of 0 and 1", moved)
		}
	})
}
