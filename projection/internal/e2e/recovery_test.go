//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// A searchIndex takes 200 ms for a request that succeeds, and refuses the others at once.
type searchIndex struct {
	app
	*tally
	refusals atomic.Int64
}

func startIndex(t *testing.T, refuses func([]projection.Event) bool) *searchIndex {
	x := &searchIndex{tally: newTally(t)}
	t.Cleanup(func() { time.Sleep(time.Second) }) // the last request ends
	x.app = start(t, 1, store.NewMemory(), projection.Config{Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
		if refuses(events) {
			x.refusals.Add(1)
			return errors.New("refused")
		}
		time.Sleep(200 * time.Millisecond)
		return x.handle(ctx, events)
	}, nil)}).App(0)
	return x
}

// sellSteadily makes 50 sales a second in random shops.
func (x *searchIndex) sellSteadily(shops int, d time.Duration) {
	for range d / (20 * time.Millisecond) {
		must(sellEach(x.t.Context(), x.client, fmt.Sprint(rand.N(shops)), 1))
		time.Sleep(20 * time.Millisecond)
	}
}

func (x *searchIndex) catchesUpWithin(limit time.Duration) {
	x.t.Helper()
	began := time.Now()
	check(x.CatchUp(x.t.Context()))
	x.t.Logf("caught up in %v, after %d refusals", time.Since(began), x.refusals.Load())
	if took := time.Since(began); took > limit {
		x.t.Errorf("catching up took %v, want at most %v", took, limit)
	}
}

func TestAProjectionSparesADeadDestinationAndSoonCatchesUp(t *testing.T) {
	for _, c := range []struct {
		shops         int
		outage, limit time.Duration
	}{{30_000, 30 * time.Second, 6 * time.Second}, {20, 30 * time.Second, 8 * time.Second}, {3000, 10 * time.Minute, 10 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			var away atomic.Bool
			x := startIndex(t, func([]projection.Event) bool { return away.Load() })
			x.sellSteadily(c.shops, 5*time.Second)
			away.Store(true)
			x.sellSteadily(c.shops, c.outage)
			away.Store(false)
			if rate := float64(x.refusals.Load()) / c.outage.Seconds(); rate > 10 {
				t.Errorf("%+v: the dead destination got %.0f requests a second, want at most 10", c, rate)
			}
			sold := make(chan struct{})
			go func() { x.sellSteadily(c.shops, 10*time.Second); close(sold) }()
			x.catchesUpWithin(c.limit)
			<-sold
			x.catchUp(t)
			equal(t, x.events.Load(), int64(50*(15+c.outage.Seconds())))
			equal(t, must(x.Status(t.Context())).Failure, "")
		})
	}
}

func TestAProjectionKeepsItsPaceWithAnUnreliableDestination(t *testing.T) {
	for name, refuses := range map[string]func([]projection.Event) bool{
		"every fifth request": func([]projection.Event) bool { return rand.N(5) == 0 },
		"over 50 events":      func(events []projection.Event) bool { return len(events) > 50 },
	} {
		for _, shops := range []int{8, 2000} {
			t.Run(fmt.Sprint(name, " of ", shops), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					x := startIndex(t, refuses)
					check(x.Pause(t.Context()))
					x.sellIn(t, shops, 8000/shops)
					check(x.Resume(t.Context()))
					x.catchesUpWithin(45 * time.Second)
					equal(t, x.events.Load(), 8000)
				})
			})
		}
	}
}

func TestBadEventsDelayNoOtherShardAfterAnOutage(t *testing.T) {
	for _, bad := range []int{1, 100} {
		synctest.Test(t, func(t *testing.T) {
			var away atomic.Bool
			x := startIndex(t, func(events []projection.Event) bool {
				return away.Load() || slices.ContainsFunc(events, func(e projection.Event) bool { return must(strconv.Atoi(e.Entity)) < bad && e.Seq == 3 })
			})
			blocked := map[string]bool{}
			for i := range bad {
				blocked[x.client.Region().ShardOf(fmt.Sprint(i))] = true
			}
			wantSeq := func(want int64) {
				t.Helper()
				x.mu.Lock()
				defer x.mu.Unlock()
				for i := range 500 {
					if id := fmt.Sprint(i); !blocked[x.client.Region().ShardOf(id)] && x.seq[id] != want {
						t.Fatalf("with %d bad events, shop %s is at event %d, want %d", bad, id, x.seq[id], want)
					}
				}
			}
			away.Store(true)
			x.sellIn(t, 500, 4)
			time.Sleep(30 * time.Second)
			away.Store(false)
			time.Sleep(12*time.Second + time.Duration(bad)*600*time.Millisecond)
			wantSeq(4)
			for round := range int64(10) {
				time.Sleep(7 * time.Second)
				x.sellIn(t, 500, 1)
				time.Sleep(700 * time.Millisecond)
				wantSeq(5 + round)
			}
		})
	}
}
