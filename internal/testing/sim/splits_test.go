package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// A cluster with the verdict log never splits, even in the faults that are most likely to split it.
func TestStormOfSplits(t *testing.T) {
	sum := storms(t, seeds(usual), func(w *World) { splitScript(w, splits) })
	wantPaths(t, sum, "a member is evicted", "a joiner starts over", "a slot is closed",
		"the store loses a verdict that a member has not read", "the store loses a verdict that all members have read")
}

// The same, with only the faults that hit a member before it is established. They must coincide to
// do harm, which is rare among all the others.
func TestStormOfPromotions(t *testing.T) {
	promotions := slices.DeleteFunc(slices.Clone(splits), func(f fault) bool { return f.name != "half promoted" && f.name != "stale joiner" })
	storms(t, seeds(usual/2), func(w *World) { splitScript(w, promotions) })
}

// splitScript starts a cluster with the verdict log, lets a storm pass, and waits for its recovery.
func splitScript(w *World, combined []fault) {
	chooseDeployment(w)
	w.Start(w.fewer([]int{1, 1, 2, 2, 2, 3, 3, 3, 4, 5, 5, 7}[w.rand.IntN(12)]))
	w.Eventually(time.Minute, Converged)
	w.Run(2 * time.Second) // until the witnesses are armed
	w.watchClusters()
	stormOfSplits(w, combined)
	w.Heal()
	downLostDataCenters(w)
	w.Eventually(3*time.Minute, Converged)
	w.Eventually(time.Minute, allServe)
	surviveOutage(w)
	if w.chance(0.1) {
		surviveLateVerdict(w)
	}
}

// chooseDeployment draws the settings of a cluster with the verdict log.
func chooseDeployment(w *World) {
	delay := []time.Duration{0, 2 * time.Second, 2 * time.Second}[w.rand.IntN(3)]
	w.Downing = settings(downing.Settings{Strategy: downing.LeaseMajority{AcquireDelay: delay}})
	w.storeDiscovery = w.chance(0.3)
	w.badRates = w.chance(0.2) && !w.without("clocks")
	fast := []uint64{0, ^uint64(0), ^uint64(0), w.rand.Uint64()}[w.rand.IntN(4)] // one bit for each place
	w.fastFailover = func(place int) bool { return fast>>(place%64)&1 == 1 }
	var west uint64
	if w.chance(0.3) {
		west = w.rand.Uint64() | w.rand.Uint64()
		w.configure = func(place int, cfg *gossip.Config) {
			cfg.DataCenter = []string{"east", "west"}[west>>(place%64)&1]
		}
	}
	w.faultf("delay %v, discovery by the store %v, fast failover at %016b, west at %016b", delay, w.storeDiscovery, uint16(fast), uint16(west))
}

// stormOfSplits plans a few combined faults and a few plain ones, close enough to overlap. Most
// of these storms have good weather, because the margins hold only then.
func stormOfSplits(w *World, combined []fault) {
	weather := w.drawWeather()
	if w.chance(0.75) {
		weather.Drop, weather.Tail = min(weather.Drop, 0.05), 0
	}
	if !w.without("weather") {
		w.SetWeather(weather)
	}
	kinds := slices.Concat(draw(w.rand, combined, 1+w.rand.IntN(4)), draw(w.rand, faults, w.rand.IntN(4)))
	for _, f := range kinds {
		w.planFault(f, time.Duration(w.rand.Int64N(int64(20*time.Second))), w.rand.Uint64())
	}
	w.Run(time.Minute)
}

func draw(r *rand.Rand, from []fault, count int) (drawn []fault) {
	for range count {
		drawn = append(drawn, from[r.IntN(len(from))])
	}
	return drawn
}

// surviveOutage fails if a cluster that has recovered still depends on the store. A node would do so
// if it kept a witness that is gone.
func surviveOutage(w *World) {
	w.Eventually(time.Minute, func(w *World) error {
		w.store.hangsUntil = w.now.Add(stallLimit + time.Second)
		w.Run(stallLimit + time.Second)
		err := allServe(w)
		if err != nil {
			w.Run(10 * time.Second)
		}
		return err
	})
}
