//go:build full || acceptance

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

type handleFunc = func(context.Context, []projection.Event) error

// startBacklog returns a projection that has just been resumed, with 8,000 events waiting.
func startBacklog(t *testing.T, workers, shops int, handle handleFunc) app {
	t.Cleanup(func() { time.Sleep(time.Hour) }) // the last request ends
	a := start(t, 1, store.NewMemory(), projection.Config{Workers: workers, Handler: projection.AtLeastOnce(handle, nil)}).App(0)
	check(a.Pause(t.Context()))
	a.sellIn(t, shops, 8000/shops)
	check(a.Resume(t.Context()))
	return a
}

// await fails the test unless the read model has a number of events within a time.
func (m *tally) await(events int64, limit time.Duration) {
	m.t.Helper()
	began := time.Now()
	for m.events.Load() < events && time.Since(began) < limit {
		time.Sleep(100 * time.Millisecond)
	}
	m.t.Logf("%d events and %d repeats after %v", m.events.Load(), m.repeats.Load(), time.Since(began))
	if m.events.Load() < events {
		m.t.Errorf("want %d events within %v", events, limit)
	}
}

// inGroups returns a handler that takes some time for each group of events, and stops at its deadline.
func (m *tally) inGroups(size int, delay func() time.Duration) handleFunc {
	return func(ctx context.Context, events []projection.Event) error {
		for group := range slices.Chunk(events, size) {
			if !wake.Sleep(ctx, delay()) {
				return ctx.Err()
			}
			check(m.handle(ctx, group))
		}
		return nil
	}
}

func always(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func TestASlowHandlerRepeatsFewEvents(t *testing.T) {
	for name, c := range map[string]struct {
		group   int
		delay   func() time.Duration
		repeats int64
		limit   time.Duration
	}{
		"200 ms":            {1, always(200 * time.Millisecond), 1200, 9 * time.Minute},
		"100 to 300 ms":     {1, func() time.Duration { return 100*time.Millisecond + rand.N(200*time.Millisecond) }, 1800, 9 * time.Minute},
		"2 s":               {1, always(2 * time.Second), 300, 80 * time.Minute},
		"2 s for each of 8": {8, always(2 * time.Second), 1600, 11 * time.Minute},
	} {
		for _, shops := range []int{8, 2000} {
			t.Run(fmt.Sprint(name, " in ", shops), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := newTally(t)
					startBacklog(t, 0, shops, m.inGroups(c.group, c.delay))
					m.await(8000, c.limit)
					if got := m.repeats.Load(); got > c.repeats {
						t.Errorf("%d events were repeated, want at most %d", got, c.repeats)
					}
				})
			})
		}
	}
}

// The four workers can handle 20 events a second.
func TestASlowHandlerCatchesUpUnderTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		a := startBacklog(t, 0, 2000, m.inGroups(1, always(200*time.Millisecond)))
		const seconds = 3600
		for range seconds / 10 {
			for range 30 {
				must(sellEach(t.Context(), a.client, fmt.Sprint(rand.N(2000)), 5))
			}
			time.Sleep(10 * time.Second)
		}
		m.await(8000+15*seconds, time.Minute)
		if got := m.repeats.Load(); got > 1200 {
			t.Errorf("%d events were repeated, want at most 1200", got)
		}
	})
}

// One worker needs eight full batches, or 200 s at 25 s each.
func TestTimeoutsDoNotShrinkBatchesWhoseSizeCostsNoTime(t *testing.T) {
	const usual, hang = 25 * time.Second, time.Hour
	hangsIn := func(requests ...int) func(int) time.Duration {
		return func(request int) time.Duration {
			if slices.Contains(requests, request) {
				return hang
			}
			return usual
		}
	}
	for name, c := range map[string]struct {
		delay func(request int) time.Duration
		limit time.Duration
	}{
		"one pause":             {hangsIn(1), 5 * time.Minute},
		"a long pause":          {hangsIn(1, 2, 3, 4, 5, 6, 7, 8, 9, 10), 15 * time.Minute},
		"many pauses":           {hangsIn(1, 3, 5, 7, 9, 11), 12 * time.Minute},
		"20 to 32 s":            {func(n int) time.Duration { return time.Duration(20+n*n*7%13) * time.Second }, 15 * time.Minute},
		"once quick in a pause": {func(n int) time.Duration { return []time.Duration{0, hang, hang, time.Second, usual}[min(n, 4)] }, 12 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, requests := newTally(t), 0
				startBacklog(t, 1, 2000, m.inGroups(driver.MaxPage, func() time.Duration { requests++; return c.delay(requests) }))
				m.await(8000, c.limit)
			})
		})
	}
}

// The outage takes a minute, and eight full batches take 160 s. With 16 events in each, the backlog would need almost three hours.
func TestAQuickSingleEventDoesNotKeepBatchesSmallAfterAnOutage(t *testing.T) {
	for name, isSlow := range map[string]func([]projection.Event) bool{
		"a bulk request": func(events []projection.Event) bool { return len(events) > 1 },
		"a filter": func(events []projection.Event) bool {
			return slices.ContainsFunc(events, func(e projection.Event) bool { return e.Seq%10 == 7 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, requests := newTally(t), 0
				startBacklog(t, 1, 80, func(ctx context.Context, events []projection.Event) error {
					var delay time.Duration
					requests++
					if requests <= 2 {
						delay = time.Hour
					} else if isSlow(events) {
						delay = 20 * time.Second
					}
					return m.inGroups(driver.MaxPage, always(delay))(ctx, events)
				})
				m.await(8000, 10*time.Minute)
			})
		})
	}
}

func TestAHandlerThatSucceedsAfterItsTimeoutKeepsFullBatches(t *testing.T) {
	for _, failures := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			m, requests := newTally(t), 0
			startBacklog(t, 1, 2000, func(ctx context.Context, events []projection.Event) error {
				time.Sleep(40*time.Second + time.Duration(len(events))*time.Millisecond)
				requests++
				if requests <= failures {
					return ctx.Err()
				}
				return m.handle(ctx, events)
			})
			m.await(8000, time.Duration(9+2*failures)*41*time.Second)
		})
	}
}

func TestAHangingEventLeavesFullBatchesToABurst(t *testing.T) {
	for _, after := range []time.Duration{0, 45 * time.Second, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			m := newTally(t)
			handle := m.inGroups(driver.MaxPage, always(200*time.Millisecond))
			a := startBacklog(t, 1, 1, func(ctx context.Context, events []projection.Event) error {
				if slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity == "0" }) {
					<-ctx.Done()
				}
				return handle(ctx, events)
			})
			time.Sleep(after + time.Second)
			must(sellEach(t.Context(), a.client, "busy", 8000))
			m.await(8000, 5*time.Minute) // at worst, each batch waits for one timeout
		})
	}
}

func TestAPassingFailureIsSoonRetriedBesideLastingOnes(t *testing.T) {
	for _, c := range []struct{ workers, failures, events int }{{4, 1, 1}, {1, 1, 1}, {1, 2, 1}, {1, 1, 500}} {
		synctest.Test(t, func(t *testing.T) {
			var failures atomic.Int64
			m := newTally(t)
			a := start(t, 1, store.NewMemory(), projection.Config{Workers: c.workers, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
				isBad := slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity != "good" })
				if isBad || failures.Add(1) <= int64(c.failures) {
					return errors.New("refused")
				}
				return m.handle(ctx, events)
			}, nil)}).App(0)
			a.sellInOtherShards(t, "good", 100)
			time.Sleep(10 * time.Minute)
			must(sellEach(t.Context(), a.client, "good", c.events))
			m.await(int64(c.events), 5*time.Second)
		})
	}
}

// A turn of all 101 shards takes at most 202 s.
func TestNewFailuresDoNotDelayTheRetryOfAnOlderOne(t *testing.T) {
	for _, lead := range []time.Duration{2 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var recovered atomic.Bool
			m := newTally(t)
			a := start(t, 1, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
				isBad := slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity != "good" })
				if isBad || !recovered.Load() {
					return errors.New("refused")
				}
				return m.handle(ctx, events)
			}, nil)}).App(0)
			must(sellEach(t.Context(), a.client, "good", 1))
			time.Sleep(lead)
			a.sellInOtherShards(t, "good", 100)
			time.Sleep(time.Minute)
			recovered.Store(true)
			m.await(1, 202*time.Second)
		})
	}
}

func TestAHealthyShardWaitsForAtMostOneSlowFailure(t *testing.T) {
	checkHealthyShardWaitsOnce(t, 20, 1500*time.Millisecond, 90*time.Second)
}

func TestAHealthyShardWaitsForAtMostOneQuickFailure(t *testing.T) {
	checkHealthyShardWaitsOnce(t, 100, 200*time.Millisecond, 10*time.Minute)
}

// checkHealthyShardWaitsOnce writes to a healthy shard after other shards have been failing for some time.
func checkHealthyShardWaitsOnce(t *testing.T, shards int, slow, after time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		a := start(t, 1, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			if slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity != "good" }) {
				wake.Sleep(ctx, slow)
				return errors.New("refused")
			}
			return m.handle(ctx, events)
		}, nil)}).App(0)
		a.sellInOtherShards(t, "good", shards)
		time.Sleep(after)
		for i := range int64(20) {
			must(sellEach(t.Context(), a.client, "good", 1))
			m.await(i+1, slow+slow/4)
			time.Sleep(time.Duration(i) * slow / 7)
		}
	})
}

// sellInOtherShards writes one event to each of n shards, none of which has the given shop.
func (a app) sellInOtherShards(t *testing.T, shop string, n int) {
	shards := map[string]bool{a.client.Region().ShardOf(shop): true}
	for i := 0; len(shards) <= n; i++ {
		if shard := a.client.Region().ShardOf(fmt.Sprint(i)); !shards[shard] {
			shards[shard] = true
			must(sellEach(t.Context(), a.client, fmt.Sprint(i), 1))
		}
	}
}

func TestAThrottledHandlerGetsWholeBatches(t *testing.T) {
	for _, retryAfter := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var free time.Time // the destination accepts one request a second
			m, requests := newTally(t), 0
			a := start(t, 1, store.NewMemory(), projection.Config{Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
				mu.Lock()
				defer mu.Unlock()
				requests++
				if time.Now().Before(free) {
					return fmt.Errorf("status 429: %w", projection.Throttled(retryAfter))
				}
				free = time.Now().Add(time.Second)
				return m.handle(ctx, events)
			}, nil)}).App(0)
			var backlogs []int64
			for i := range int64(1200) {
				must(sellEach(t.Context(), a.client, fmt.Sprint(i), 1))
				time.Sleep(200 * time.Millisecond)
				backlogs = append(backlogs, i+1-m.events.Load())
			}
			if got := m.events.Load(); got < 1100 {
				t.Errorf("with pauses of %v, %d of 1200 events have arrived", retryAfter, got)
			}
			slices.Sort(backlogs)
			if median := backlogs[len(backlogs)/2]; median > 80 {
				t.Errorf("with pauses of %v, the median backlog was %d events, want at most 80", retryAfter, median)
			}
			equal(t, must(a.Status(t.Context())).Failure, "")
			m.await(1200, 30*time.Second)
			mu.Lock()
			defer mu.Unlock()
			if most := 240 + 4*int(270*time.Second/cmp.Or(retryAfter, time.Second)); requests > most {
				t.Errorf("with pauses of %v, there were %d requests, want at most %d", retryAfter, requests, most)
			}
		})
	}
}

// Each handler can take a full batch within the timeout of 30 s, and much of its time does not depend on the size.
func TestAHandlerReturnsToFullBatchesAfterRequestsHaveHung(t *testing.T) {
	for name, c := range map[string]struct {
		fixed, each time.Duration
		hung        []int
	}{
		"12 s and 14 ms":     {12 * time.Second, 14 * time.Millisecond, []int{1, 2}},
		"5 s and 24 ms":      {5 * time.Second, 24 * time.Millisecond, []int{1, 2}},
		"14 s and 15 ms":     {14 * time.Second, 15 * time.Millisecond, []int{1, 2, 3, 4, 5}},
		"20 s and 9 ms":      {20 * time.Second, 9 * time.Millisecond, []int{1, 2}},
		"hangs now and then": {12 * time.Second, 14 * time.Millisecond, []int{1, 2, 6, 7, 8, 9, 12}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newTally(t)
				var sizes []int
				a := startBacklog(t, 1, 100, func(ctx context.Context, events []projection.Event) error {
					if sizes = append(sizes, len(events)); slices.Contains(c.hung, len(sizes)) {
						<-ctx.Done()
					}
					return m.inGroups(driver.MaxPage, always(c.fixed+time.Duration(len(events))*c.each))(ctx, events)
				})
				a.sellIn(t, 100, 220)
				m.await(30_000, time.Hour)
				check(a.Pause(t.Context()))
				if last := sizes[len(sizes)-11 : len(sizes)-1]; slices.Min(last) < driver.MaxPage {
					t.Errorf("the batches had %v events, want ten full ones before the last", sizes)
				}
			})
		})
	}
}

// A batch is also full at about 1 MiB, which here is 256 events and takes 26 s.
func TestAHandlerOfLargeEventsReturnsToFullBatches(t *testing.T) {
	type Scanned struct{ Image []byte }
	typ := entity.EventSourced("scanner", func(*Shop, any) {}, entity.Event[Scanned]("scanned"))
	scan := entity.Method(typ, "scan", func(_ *Shop, c entity.Ctx, size int) (int, error) {
		c.Emit(Scanned{make([]byte, size)})
		return 0, nil
	})
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
			a.client, err = typ.Join(n, entity.Sharding{Shards: 1})
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
		for range 5000 {
			must(scan(t.Context(), c.App(0).client, "desk", 4096))
		}
		m := newTally(t)
		var sizes []int
		a := joinOn(c, 0, projection.Config{Name: "scans", Workers: 1, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			if sizes = append(sizes, len(events)); len(sizes) <= 2 {
				<-ctx.Done()
			}
			return m.inGroups(driver.MaxPage, always(12*time.Second+time.Duration(len(events))*55*time.Millisecond))(ctx, events)
		}, nil)})
		m.await(5000, time.Hour)
		check(a.Pause(t.Context()))
		if last := sizes[len(sizes)-9 : len(sizes)-1]; slices.Min(last) < sizes[0] {
			t.Errorf("the batches had %v events, want eight full ones before the last", sizes)
		}
	})
}

// The time for the first 600 events suggests that a full batch would fit, but the further ones are much slower.
func TestAFullBatchThatKeepsTimingOutIsRarelyTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		var timeouts atomic.Int64
		a := startBacklog(t, 1, 100, func(ctx context.Context, events []projection.Event) error {
			delay := 12*time.Second + time.Duration(len(events))*16*time.Millisecond + time.Duration(max(len(events)-600, 0))*time.Second
			err := m.inGroups(driver.MaxPage, always(delay))(ctx, events)
			if err != nil {
				timeouts.Add(1)
			}
			return err
		})
		a.sellIn(t, 100, 720)
		m.await(80_000, 2*time.Hour)
		if got := timeouts.Load(); got > 10 {
			t.Errorf("%d batches timed out, want at most 10", got)
		}
	})
}
