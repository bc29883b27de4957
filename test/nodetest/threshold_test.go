//go:build full || acceptance

package nodetest

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/sbr"
)

func TestUnsafePhiThresholdsAreRefused(t *testing.T) {
	for want, c := range map[string]troupe.Config{
		"is -1: use 8 to 16":   {PhiThreshold: -1},
		"is 7.9: use 8 to 16":  {PhiThreshold: 7.9},
		"is 16.1: use 8 to 16": {PhiThreshold: 16.1},
		"is NaN: use 8 to 16":  {PhiThreshold: math.NaN()},
	} {
		err := c.Validate()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("threshold %v: got %v, want an error with %q", c.PhiThreshold, err, want)
		}
	}
}

func TestAMemberBecomesUnreachableAtThePhiThreshold(t *testing.T) {
	for setting, want := range map[float64]float64{0: 8, 12: 12, 16: 16} {
		inWorld(t, func(t *testing.T, w *world) {
			const tick = 10 * time.Millisecond
			f := w.startFleet(2, func(c *troupe.Config) {
				c.PhiThreshold, c.NoFastFailover, c.Times.Reaper = setting, true, tick
			})
			f.isolate(1)
			observer, silent := f.nodes[0], f.nodes[1].ID()
			for observer.View().Reachable(silent) {
				time.Sleep(tick)
			}
			got := observer.Suspicion(silent)
			if got < want || got > want+2 {
				t.Errorf("PhiThreshold %v: unreachable at phi %v, want just above %v", setting, got, want)
			}
		})
	}
}

// In the worst case, the side that must stop has the highest threshold and the survivors the lowest.
func TestACutOffNodeStopsBeforeItsShardsMoveAtAnyPhiThreshold(t *testing.T) {
	for name, change := range map[string]func(*troupe.Config){
		"eviction": defaults,
		"lease":    func(c *troupe.Config) { c.NoFastFailover = true },
		"shortest margin": func(c *troupe.Config) {
			c.Downing.Strategy = sbr.KeepMajority{}
		},
		"short wait for stability": func(c *troupe.Config) {
			c.Downing = sbr.Settings{Strategy: sbr.KeepMajority{}, StableAfter: time.Second}
		},
		"largest deviation": func(c *troupe.Config) {
			c.Downing.Strategy, c.Times.MinStdDeviation = sbr.KeepMajority{}, 375*time.Millisecond
		},
	} {
		for _, thresholds := range [][]float64{{8, 8, 16}, {16, 16, 8}, {12, 12, 12}} {
			t.Run(fmt.Sprint(name, thresholds), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					started := 0
					f := w.startFleet(3, func(c *troupe.Config) {
						change(c)
						c.PhiThreshold = thresholds[started]
						started++
					})
					f.isolate(2)
					took := f.callVolatile(0)
					if name == "eviction" { // An evicted node has paused for good, and stops when it reads the log.
						w.wantPaused(true, f.nodes[2:])
						time.Sleep(4 * time.Second)
					}
					err := f.nodes[2].Err()
					if !errors.Is(err, troupe.ErrDowned) {
						t.Errorf("the shards moved after %v, when their host had the error %v, want ErrDowned", took, err)
					}
					w.wantPaused(false, f.nodes[:2])
				})
			})
		}
	}
}
