//go:build full || acceptance

package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

func TestShardsComeToRestBesidePins(t *testing.T) {
	for _, strategy := range []placement.Strategy{
		placement.LeastShards{},
		placement.LeastLoad{},
		placement.LeastShardsLegacy{},
		placement.ConsistentHashing{},
		placement.Together{},
		placement.External{},
	} {
		for _, pins := range []int{6, 20} {
			t.Run(fmt.Sprint(strategy.Name(), "/", pins), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 3, entity.Sharding{Strategy: strategy}, nil)
					for i := range pins {
						must(t, f.move(fmt.Sprint(i), 1))
					}
					f.callAll()
					f.forget()
					for range 18 {
						time.Sleep(10 * time.Second)
						f.callAll()
					}
					if starts := f.forget(); len(starts) > 0 {
						t.Errorf("devices have restarted: %v", starts)
					}
					isEven := len(f.hosted(0)) == 20 && len(f.hosted(1)) == 20
					if strategy == placement.Strategy(placement.LeastShards{}) && !isEven {
						t.Errorf("the nodes have %d, %d and %d shards", len(f.hosted(0)), len(f.hosted(1)), len(f.hosted(2)))
					}
				})
			})
		}
	}
}

func TestPinsSetInALoopSurviveARestartOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, entity.Sharding{}, shared(slowPuts{store.NewMemory()}))
		for i := range 30 {
			must(t, f.move(fmt.Sprint(i), 2))
		}
		time.Sleep(time.Minute)
		for i := range 3 {
			f.Kill(i)
		}
		for i := range 3 {
			must(t, f.Restart(i))
		}
		time.Sleep(time.Minute)
		f.callAll()
		for i := range 30 {
			if !slices.Contains(f.hosted(2), fmt.Sprint(i)) {
				t.Errorf("shard %d has lost its pin", i)
			}
		}
	})
}

func TestAMoveTakesEffectWithoutRebalancing(t *testing.T) {
	for name, move := range map[string]func(f *fleet, shard string){
		"while the shard starts": func(f *fleet, shard string) {
			f.Network().Delay(f.Address(3), f.Address(0), 100*time.Millisecond)
			must(f.t, f.move(shard, 3))
			for !slices.Contains(f.hosted(3), shard) {
				time.Sleep(time.Millisecond)
			}
			must(f.t, f.move(shard, 2))
		},
		"when its handoff is abandoned": func(f *fleet, shard string) {
			f.Network().Delay(f.Address(3), f.Address(0), 6*time.Second)
			must(f.t, f.move(shard, 2))
			time.Sleep(100 * time.Millisecond)
			f.Network().Delay(f.Address(3), f.Address(0), 0)
		},
		"when the coordinator leaves": func(f *fleet, shard string) {
			f.Network().Delay(f.Address(0), f.Address(3), 500*time.Millisecond)
			must(f.t, f.move(shard, 2))
			must(f.t, f.Leave(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 4, entity.Sharding{RebalanceEvery: -1}, nil)
				f.callAll()
				shard := f.hosted(1)[0]
				move(f, shard)
				time.Sleep(time.Minute)
				if !slices.Contains(f.hosted(2), shard) {
					t.Errorf("shard %s has not moved", shard)
				}
			})
		})
	}
}

// Only a rebalance brings a shard back to a pinned node that has restarted.
func TestWithoutRebalancingAShardDoesNotReturnToItsPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, entity.Sharding{RebalanceEvery: -1}, nil)
		// The shards of a leaving node are placed in the order in which they stop, which varies. This shard
		// must not go to the coordinator's node, because it would move to its pin when that node leaves.
		must(t, shard.Drain(t.Context(), f.Node(0), f.Node(0).ID()))
		time.Sleep(time.Second)
		f.callAll()
		pinned := f.hosted(1)[0]
		must(t, f.move(pinned, 2))
		time.Sleep(time.Second)
		must(t, f.Leave(2))
		must(t, f.Restart(2))
		time.Sleep(10 * time.Second)
		if !slices.Contains(f.hosted(1), pinned) && !slices.Contains(f.hosted(3), pinned) {
			t.Fatalf("shard %s must be on a node that stays", pinned)
		}
		must(t, f.Leave(0))
		time.Sleep(time.Minute)
		if slices.Contains(f.hosted(2), pinned) {
			t.Errorf("shard %s has moved back", pinned)
		}
	})
}

// Shards that are pinned to an absent node go there at the pace of External.Limit once it has joined,
// even if the coordinator changes meanwhile.
func TestANewCoordinatorKeepsTheLimitOfMovesToPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pins, limit = 30, 2
		workers := shard.Type[any]{
			Name: "worker", Protocol: wire.MustProtocol[any](wire.Message("job", "")), Strategy: placement.External{Limit: limit},
			Shards: pins, ShardOf: func(id string, _ int) int { return len(id) % pins },
			Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
				return func(*actor.Ctx[any], any) error { return nil }, nil
			},
		}
		for i := range pins {
			workers.Always = append(workers.Always, strings.Repeat("w", 1+i))
		}
		c := troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[any], error) { return shard.Join(n, workers) })
		hosted := func(node int) int { return len(shard.Regions(c.Node(node))[0].Hosted()) }
		must(t, c.Leave(2))
		time.Sleep(time.Minute)
		for i := range pins {
			must(t, c.App(1).SetHome(t.Context(), fmt.Sprint(i), c.Address(2)))
		}
		must(t, c.Restart(2))
		allowed := hosted(0) + hosted(2) + limit // the coordinator's own shards must move in any case
		must(t, c.Leave(0))
		time.Sleep(5 * time.Second)
		if got := hosted(2); got > allowed {
			t.Errorf("%d shards have moved at once, want at most %d", got, allowed)
		}
		time.Sleep(3 * time.Minute)
		if got := hosted(2); got != pins {
			t.Errorf("%d of %d shards have reached their pin", got, pins)
		}
	})
}

// allButOne is a custom strategy that keeps shards off one node. It inherits the name of LeastShards.
type allButOne struct {
	placement.LeastShards
	excluded *atomic.Value // a troupe.Address
}

func (a allButOne) allowed(s placement.State) placement.State {
	isExcluded := func(r placement.Region) bool { return a.excluded.Load() == r.ID.Address }
	s.Regions = slices.DeleteFunc(slices.Clone(s.Regions), isExcluded)
	return s
}

func (a allButOne) Allocate(s placement.State, name string) (troupe.ID, bool) {
	return a.LeastShards.Allocate(a.allowed(s), name)
}

func (a allButOne) Rebalance(s placement.State, inProgress []string) []string {
	return a.LeastShards.Rebalance(a.allowed(s), inProgress)
}

func TestAShardReturnsToItsHostIfTheStrategyAllowsNoOther(t *testing.T) {
	for name, handOff := range map[string]func(*fleet){
		"its target is drained during a rebalance beside pins": func(f *fleet) {
			f.Network().Delay(f.Address(1), f.Address(0), 500*time.Millisecond)
			must(f.t, shard.Resume(f.t.Context(), f.Node(0), f.Node(2).ID()))
			for len(f.hosted(1)) == fleetShards-1 {
				time.Sleep(20 * time.Millisecond)
			}
			must(f.t, shard.Drain(f.t.Context(), f.Node(0), f.Node(2).ID()))
		},
		"it is released": func(f *fleet) { must(f.t, f.App(0).Region().Release(f.t.Context(), "1")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				strategy := allButOne{excluded: new(atomic.Value)}
				f := newFleet(t, 3, entity.Sharding{Strategy: strategy}, nil)
				strategy.excluded.Store(f.Address(0))
				must(t, shard.Drain(t.Context(), f.Node(0), f.Node(2).ID()))
				time.Sleep(time.Second)
				must(t, f.move("0", 0))
				f.callAll()
				handOff(f)
				time.Sleep(time.Minute)
				if got := len(f.hosted(1)); got != fleetShards-1 {
					t.Fatalf("the only allowed node has %d of the %d unpinned shards", got, fleetShards-1)
				}
				f.callAll()
			})
		})
	}
}
