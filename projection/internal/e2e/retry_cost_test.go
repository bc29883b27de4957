//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// These tests bound what the early retry of a new failure may cost the other shards.

// A refuser is a destination that refuses the events of every shop whose name begins with "old" or "new".
type refuser struct {
	failsAfter time.Duration
	accept     handleFunc // gets the other batches

	mu          sync.Mutex
	lastAttempt map[string]time.Time // of each old shop
	longestGap  time.Duration        // between two attempts at one old shop
}

func (r *refuser) handle(ctx context.Context, events []projection.Event) error {
	isBad := func(e projection.Event) bool {
		return strings.HasPrefix(e.Entity, "old") || strings.HasPrefix(e.Entity, "new")
	}
	if !slices.ContainsFunc(events, isBad) {
		return r.accept(ctx, events)
	}
	if shop := events[0].Entity; strings.HasPrefix(shop, "old") {
		r.recordAttempt(shop)
	}
	wake.Sleep(ctx, r.failsAfter)
	return errors.New("refused")
}

func (r *refuser) recordAttempt(shop string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.lastAttempt[shop]; ok {
		r.longestGap = max(r.longestGap, time.Since(last))
	}
	r.lastAttempt[shop] = time.Now()
}

// takeLongestGap ends a measurement, and begins the next.
func (r *refuser) takeLongestGap() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := r.longestGap
	r.lastAttempt, r.longestGap = map[string]time.Time{}, 0
	return gap
}

// A crowd is a projection with one worker, in which many shards have been failing for ten minutes.
type crowd struct {
	app
	t      *testing.T
	shards map[string]bool // that have a shop
}

func startCrowd(t *testing.T, failing int, handle handleFunc) crowd {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // the last request ends
	a := start(t, 1, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.AtLeastOnce(handle, nil)}).App(0)
	c := crowd{app: a, t: t, shards: map[string]bool{}}
	for range failing {
		c.sell(c.newShop("old"), 1)
	}
	time.Sleep(10 * time.Minute)
	return c
}

// newShop returns a name in a shard that has no other shop.
func (c crowd) newShop(prefix string) string {
	for i := 0; ; i++ {
		name := fmt.Sprint(prefix, i)
		if shard := c.client.Region().ShardOf(name); !c.shards[shard] {
			c.shards[shard] = true
			return name
		}
	}
}

func (c crowd) sell(shop string, events int) { must(sellEach(c.t.Context(), c.client, shop, events)) }

func (c crowd) sellSteadily(shop string, events int, every time.Duration) {
	for range events {
		c.sell(shop, 1)
		time.Sleep(every)
	}
}

func newRefuser(failsAfter time.Duration, accept handleFunc) *refuser {
	return &refuser{failsAfter: failsAfter, accept: accept, lastAttempt: map[string]time.Time{}}
}

func TestARecoveringBacklogDoesNotDelayOlderFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hasFailed := false
		r := newRefuser(200*time.Millisecond, func(ctx context.Context, events []projection.Event) error {
			if !hasFailed && strings.HasPrefix(events[0].Entity, "backlog") {
				hasFailed = true
				wake.Sleep(ctx, 200*time.Millisecond)
				return errors.New("refused once")
			}
			wake.Sleep(ctx, time.Duration(len(events))*10*time.Millisecond)
			return nil
		})
		c := startCrowd(t, 50, r.handle)
		r.takeLongestGap()
		backlog := c.newShop("backlog")
		for range 6 {
			c.sell(backlog, 10000)
		}
		c.sellSteadily(c.newShop("busy"), 180, 5*time.Second)
		if gap := r.takeLongestGap(); gap == 0 || gap > 150*time.Second {
			t.Errorf("an older failure waited %v for its next attempt, want at most 150 s", gap)
		}
	})
}

// One attempt at each of the 200 failing shards takes 58 s with its pauses. That varies by about a second, with the order
// of the shards in the queue. Extra attempts outside the pauses would make it 65 s, so the limit lies between the two.
func TestNewQuickFailuresDoNotDelayOlderOnesUnderTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRefuser(250*time.Millisecond, newTally(t).handle)
		c := startCrowd(t, 100, r.handle)
		r.takeLongestGap()
		busy := c.newShop("busy")
		for range 100 {
			c.sell(c.newShop("new"), 1)
			c.sellSteadily(busy, 4, 700*time.Millisecond)
		}
		if gap := r.takeLongestGap(); gap == 0 || gap > 62*time.Second {
			t.Errorf("an older failure waited %v for its next attempt, want at most 62 s", gap)
		}
	})
}

// A handler's circuit breaker that opens after five failures in a row would also refuse the healthy events.
func TestANewFailureDoesNotLengthenTheRunsOfFailuresUnderTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var inRow, longest int
		r := newRefuser(100*time.Millisecond, newTally(t).handle)
		c := startCrowd(t, 50, func(ctx context.Context, events []projection.Event) error {
			err := r.handle(ctx, events)
			mu.Lock()
			defer mu.Unlock()
			inRow++
			if err == nil {
				inRow = 0
			}
			longest = max(longest, inRow)
			return err
		})
		takeLongest := func() int {
			mu.Lock()
			defer mu.Unlock()
			n := longest
			longest = 0
			return n
		}
		busy := c.newShop("busy")
		c.sellSteadily(busy, 20, 450*time.Millisecond)
		takeLongest()
		c.sellSteadily(busy, 1, 100*time.Millisecond)
		c.sellSteadily(c.newShop("new"), 1, 350*time.Millisecond) // between two healthy events, so that it fails alone
		c.sellSteadily(busy, 200, 450*time.Millisecond)
		if n := takeLongest(); n == 0 || n > 4 {
			t.Errorf("%d requests failed in a row, want 1 to 4", n)
		}
	})
}
