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
