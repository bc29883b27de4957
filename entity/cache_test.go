//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
)

// A cachedApp has a view of the entity "a" that counts its runs, and can be slow or fail.
type cachedApp struct {
	*app
	sum          entity.ViewOp[counter, string, int]
	reads, delay atomic.Int64
}

func newCachedApp(t *testing.T) *cachedApp {
	a := &cachedApp{app: newApp(t, false)}
	a.sum = entity.View(a.typ, "sum", func(c *counter, mode string) (int, error) {
		a.reads.Add(1)
		time.Sleep(time.Duration(a.delay.Load()))
		if mode == "panic" {
			panic("on purpose")
		}
		return c.Sum, map[string]error{"refuse": ErrFunds, "temporary": entity.ErrTemporary}[mode]
	})
	return a
}

func withCache(t *testing.T, nodes int, f func(*testing.T, *cachedApp)) {
	synctest.Test(t, func(t *testing.T) {
		a := newCachedApp(t)
		a.start(nodes, nil)
		a.expect("", 5, 5)
		f(t, a)
	})
}

func (a *cachedApp) cached(node int) *entity.Client[counter] {
	return a.App(node).WithMaxAge(time.Second)
}

func (a *cachedApp) read(node int) int { return ok(a.sum(a.t.Context(), a.cached(node), "a", "")) }

func (a *cachedApp) owner() int { return a.Index(ok(entityhook.Locate(a.App(0), "a"))) }

func TestCachedViewBoundsTheOwnersReads(t *testing.T) {
	withCache(t, 3, func(t *testing.T, a *cachedApp) {
		var readers sync.WaitGroup
		for i := range 3000 {
			readers.Go(func() {
				time.Sleep(time.Duration(i%100) * 10 * time.Millisecond)
				for range 10 {
					equal(t, a.read(i%3), 5)
					time.Sleep(time.Second)
				}
			})
		}
		readers.Wait()
		reads := a.reads.Load()
		if reads > 63 {
			t.Errorf("the view has run %d times, want at most 63", reads)
		}
		equal(t, observe.Of(a.Node(0)).Meter("counter").ViewCacheHits.Load() >= 9990, true)
		time.Sleep(5 * time.Minute)
		equal(t, a.reads.Load(), reads)
		equal(t, a.App(a.owner()).Region().Stats().Entities(), 0)
	})
}

func TestCachedViewsUnderWritesAndFaults(t *testing.T) {
	withCache(t, 3, func(t *testing.T, a *cachedApp) {
		var overdue, writes atomic.Int64 // overdue was acknowledged more than the age ago
		var all sync.WaitGroup
		var mu sync.Mutex
		var floors [2]int // that each node has written or read
		raise := func(node, n int) int {
			mu.Lock()
			defer mu.Unlock()
			floors[node] = max(floors[node], n)
			return floors[node]
		}
		end := time.Now().Add(30 * time.Second)
		a.delay.Store(int64(20 * time.Millisecond))
		all.Go(func() {
			for ; time.Now().Before(end); time.Sleep(130 * time.Millisecond) {
				if n, err := a.add(t.Context(), a.App(0), "a", 1); err == nil {
					writes.Add(1)
					raise(0, n)
					time.AfterFunc(time.Second+1, func() { overdue.Store(int64(n)) })
				}
			}
		})
		for i := range 8 {
			all.Go(func() {
				node := i % 2
				for client := a.App(node).WithMaxAge(time.Second >> (i / 4)); time.Now().Before(end); time.Sleep(time.Duration(20+i) * time.Millisecond) {
					least := raise(node, int(overdue.Load()))
					n, err := a.sum(t.Context(), client, "a", "")
					if err != nil || n < least {
						t.Errorf("node %d has read %d, %v; want at least %d", node, n, err, least)
					}
					raise(node, n)
				}
			})
		}
		for _, stop := range []func(int){a.Kill, func(i int) { equal(t, a.Leave(i), nil) }} {
			moveRoom(t, a.App(2), a.Node(2))
			time.Sleep(3 * time.Second)
			stop(2)
			equal(t, a.Restart(2), nil)
		}
		all.Wait()
		equal(t, writes.Load() > 50, true)
	})
}

func TestSlowReplyServesOnlyItsOwnReaders(t *testing.T) {
	withCache(t, 1, func(t *testing.T, a *cachedApp) {
		a.delay.Store(int64(3 * time.Second))
		go func() { equal(t, a.read(0), 5) }()
		time.Sleep(time.Millisecond)
		equal(t, a.add.Tell(t.Context(), a.App(0), "a", 2), nil)
		time.Sleep(2 * time.Second)
		equal(t, strings.Contains(fmt.Sprint(a.Node(0).Why().Waits), `the oldest is sum of "a"`), true)
		equal(t, a.read(0), 7)

		a.delay.Store(int64(7 * time.Second)) // steady readers must not replace each other's requests for ever
		var readers sync.WaitGroup
		for range 100 {
			readers.Go(func() { equal(t, a.read(0), 7) })
			time.Sleep(time.Second / 2)
		}
		readers.Wait()
	})
}

func TestCallWithAnyOutcomeDropsTheRequestInFlight(t *testing.T) {
	withCache(t, 1, func(t *testing.T, a *cachedApp) {
		a.delay.Store(int64(100 * time.Millisecond))
		go func() { equal(t, a.read(0), 5) }()
		time.Sleep(time.Millisecond)
		equal(t, a.add.Tell(t.Context(), a.App(0), "a", 2), nil)
		equal(t, errorOf(a.add(t.Context(), a.cached(0).WithTimeout(time.Millisecond), "a", 0)) != nil, true)
		equal(t, a.read(0), 7)
		ok(a.add.CallDurable(t.Context(), a.cached(0), "a", 1))
		equal(t, a.read(0), 8)
	})
}

func TestCachedViewCoversNoOutage(t *testing.T) {
	withCache(t, 3, func(t *testing.T, a *cachedApp) {
		node := (a.owner() + 1) % 3
		equal(t, a.read(node), 5)
		a.Partition(a.owner())
		time.Sleep(900 * time.Millisecond)
		equal(t, a.read(node), 5) // its refresh hangs
		time.Sleep(101 * time.Millisecond)
		_, err := a.sum(t.Context(), a.cached(node).WithTimeout(time.Second), "a", "")
		equal(t, errors.Is(err, context.DeadlineExceeded), true)
		equal(t, entity.OutcomeOf(err), entity.Unknown)
		a.Heal()
		equal(t, a.read(node), 5)
	})
}

func TestOnlyAViewsOwnErrorIsCached(t *testing.T) {
	withCache(t, 1, func(t *testing.T, a *cachedApp) {
		a.delay.Store(int64(time.Millisecond))
		for mode, want := range map[string]struct {
			err   error
			reads int64
		}{"refuse": {ErrFunds, 1}, "temporary": {entity.ErrTemporary, 2}, "panic": {entity.ErrViewPanicked, 2}} {
			for range 2 {
				var readers sync.WaitGroup
				for range 10 {
					readers.Go(func() { equal(t, errors.Is(errorOf(a.sum(t.Context(), a.cached(0), "a", mode)), want.err), true) })
				}
				readers.Wait()
			}
			equal(t, a.reads.Swap(0), want.reads)
		}
	})
}

func TestCancelledReaderLeavesItsRequestToOthers(t *testing.T) {
	withCache(t, 1, func(t *testing.T, a *cachedApp) {
		a.delay.Store(int64(200 * time.Millisecond))
		for _, gap := range []time.Duration{time.Millisecond, 60 * time.Millisecond} { // the others come before or after that
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(50*time.Millisecond, cancel)
			var readers sync.WaitGroup
			readers.Go(func() { equal(t, errors.Is(errorOf(a.sum(ctx, a.cached(0), "a", "")), context.Canceled), true) })
			time.Sleep(gap)
			for range 99 {
				readers.Go(func() { equal(t, a.read(0), 5) })
				time.Sleep(time.Millisecond)
			}
			readers.Wait()
			equal(t, a.reads.Swap(0), 1)
			time.Sleep(time.Second)
		}
	})
}

func TestCachedResultsAreKeptApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, ctx := newCachedApp(t), t.Context()
		register, erase := entity.Method(a.typ, "register", a.change).Creates(), entity.Method(a.typ, "erase", eraseCounter)
		own := entity.CallerView(a.typ, "own", func(_ *counter, p player, n int) (map[player]int, error) {
			a.reads.Add(1)
			return map[player]int{p: n}, nil
		})
		nested := entity.Method(a.typ, "nested", func(_ *counter, c entity.Ctx, id string) (int, error) {
			return a.sum(c, a.typ.On(c).WithMaxAge(time.Second), id, "")
		}).Creates()
		a.start(1, nil)
		for round := 1; round <= 2; round++ {
			equal[error](t, errorOf(a.sum(ctx, a.cached(0), "a", "")), entity.ErrNotFound)
			ok(register(ctx, a.cached(0), "a", round))
			for i := range 8 {
				who, n := []player{"ann", "bob"}[i%2], i/2%2
				as := ok(entity.WithCaller(ctx, who))
				got := ok(own(as, a.cached(0), "a", n))
				equal(t, fmt.Sprint(got), fmt.Sprintf("map[%s:%d]", who, n))
				got["changed"] = 1
				equal(t, ok(nested(as, a.cached(0), "b", "a")), round)
			}
			equal(t, a.reads.Swap(0), 5)
			equal(t, errors.Is(errorOf(nested(ctx, a.cached(0), "a", "a")), entity.ErrCycle), true)
			equal(t, a.read(0), ok(a.sum(ctx, a.cached(0).WithMaxAge(0), "a", "")))
			equal(t, a.reads.Swap(0), 2)
			ok(erase(ctx, a.cached(0), "a", 0))
		}
		equal(t, observe.Of(a.Node(0)).Meter("counter").ViewCacheBytes.Load(), 0)
	})
}
