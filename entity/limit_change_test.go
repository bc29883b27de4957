//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// gaps returns the times between the attempts of a key.
func (s *limitedSite) gaps(key string) (all []time.Duration) {
	order, _, began := s.seen()
	var last time.Time
	for i, name := range strings.Fields(order) {
		if name != key {
			continue
		}
		if !last.IsZero() {
			all = append(all, began[i].Sub(last).Round(100*time.Millisecond))
		}
		last = began[i]
	}
	return all
}

func (s *limitedSite) wantBegun(after time.Duration, key string, want int) {
	s.t.Helper()
	time.Sleep(after)
	if order, _, _ := s.seen(); strings.Count(order, key) != want {
		s.t.Fatalf("%d attempts of %s have begun, want %d", strings.Count(order, key), key, want)
	}
}

func TestOverridesHoldFromTheFirstGrantAfterAMove(t *testing.T) {
	for _, kill := range []bool{false, true} {
		bubble(t, kill, func(t *testing.T) {
			s := newLimitedSite(t, 3, entity.NewLimit("api"))
			equal(t, s.limit.Pause(t.Context(), s.Node(1), "a"), nil)
			equal(t, s.limit.Set(t.Context(), s.Node(2), "b", entity.KeyRate(1, 10*time.Second)), nil)
			equal(t, s.limit.SetAll(t.Context(), s.Node(0), entity.Rate(1, 3*time.Second)), nil)
			s.add(15, limitedJob{Key: "a"}, limitedJob{Key: "b"}, limitedJob{Key: "c"}, limitedJob{Key: "c"})
			s.limit = entity.NewLimit("api", entity.KeyRate(100, time.Second), entity.Rate(100, time.Second))
			for i := range 4 {
				time.Sleep(13 * time.Second)
				if kill {
					s.Kill(i % 3)
				}
				equal(t, s.Restart(i%3), nil)
			}
			s.await(45)
			s.wantBegun(0, "a", 0)
			for key, least := range map[string]time.Duration{"b": 10 * time.Second, "c": 3 * time.Second} {
				for _, gap := range s.gaps(key) {
					equal(t, min(gap, least), least)
				}
			}
			equal(t, s.limit.Resume(t.Context(), s.Node(0), "a"), nil)
			s.await(60)
		})
	}
}

func TestALoweredNumberWaitsForPermitsToReturn(t *testing.T) {
	for name, lower := range map[string]entity.LimitOption{"total": entity.Total(2), "per key": entity.PerKey(2)} {
		bubble(t, name, func(t *testing.T) {
			s := newLimitedSite(t, 3, entity.NewLimit("api", entity.PerKey(4)))
			for i := range time.Duration(4) {
				s.add(1, limitedJob{Key: "a", Takes: (i + 1) * 10 * time.Second})
			}
			s.wantBegun(3*time.Second, "a", 4)
			s.add(10, limitedJob{Key: "a", Takes: 30 * time.Second})
			equal(t, s.limit.SetAll(t.Context(), s.Node(1), lower), nil)
			s.wantBegun(22*time.Second, "a", 4)
			s.wantBegun(10*time.Second, "a", 5)
			equal(t, s.limit.SetAll(t.Context(), s.Node(2)), nil)
			s.wantBegun(100*time.Millisecond, "a", 7)
		})
	}
}

func TestAPausedBacklogDelaysNoOtherKey(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		s := newLimitedSite(t, 1, entity.NewLimit("api", entity.Total(4)), entity.Parallel(4))
		equal(t, s.limit.Pause(t.Context(), s.Node(0), "a"), nil)
		for range tier.Size(1, 10) {
			s.add(500, limitedJob{Key: "a"})
		}
		time.Sleep(10 * time.Second)
		s.add(8, limitedJob{Key: "b", Takes: time.Second})
		s.wantBegun(1500*time.Millisecond, "b", 8)
		s.wantBegun(0, "a", 0)
	})
}

func TestManyChangesDoNotHoldUpTheGrants(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newLimitedSite(t, 3, entity.NewLimit("api", entity.Total(1)))
		s.add(300, limitedJob{Key: "a", Takes: 30 * time.Second})
		s.wantBegun(3*time.Second, "a", 1)
		for i := range 200 {
			equal(t, s.limit.SetAll(t.Context(), s.Node(i%3), entity.Total(i+2)), nil)
			s.wantBegun(10*time.Millisecond, "a", i+2)
		}
	})
}

func TestConcurrentChangesAllApply(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newLimitedSite(t, 3, entity.NewLimit("api"))
		var changes sync.WaitGroup
		for i := range 30 {
			changes.Go(func() {
				key := fmt.Sprint("a\xff\x00", i)
				equal(t, s.limit.Pause(entity.WithKey(t.Context(), "one request"), s.Node(i%3), key), nil)
				s.add(1, limitedJob{Key: key})
			})
		}
		changes.Wait()
		s.wantBegun(5*time.Second, "a", 0)
	})
}

// A lateCommit is a store that calls a function between the next commit and its answer.
type lateCommit struct {
	*store.Memory
	next chan func()
}

func (s lateCommit) Commit(ctx context.Context, b driver.Batch) error {
	err := s.Memory.Commit(ctx, b)
	select {
	case f := <-s.next:
		f()
		time.Sleep(time.Second)
	default:
	}
	return err
}

func TestAStoredChangeAppliesWithoutItsCaller(t *testing.T) {
	for _, crash := range []bool{false, true} {
		bubble(t, crash, func(t *testing.T) {
			api, db := entity.NewLimit("api"), lateCommit{store.NewMemory(), make(chan func(), 1)}
			s := newWorkshop(t, 1, 10, api, func(_ int, c *troupe.Config) { c.Store = db })
			equal(t, api.PauseAll(t.Context(), s.Node(0)), nil)
			s.add(3, chore{Name: "job", Key: "a"})
			time.Sleep(3 * time.Second)
			ctx, cancel := context.WithCancel(t.Context())
			db.next <- cancel
			equal(t, entity.OutcomeOf(api.ResumeAll(ctx, s.Node(0))), entity.Unknown)
			equal(t, s.count(s.attempts, "job", 0), 0)
			if crash {
				s.Kill(0)
				equal(t, s.Restart(0), nil)
			}
			s.expect("job", 3, 15*time.Second)
		})
	}
}

func TestAPauseTakesBackAPermitThatWaitsForASlot(t *testing.T) {
	bubble(t, "no numbers", func(t *testing.T) {
		api := entity.NewLimit("api")
		s := newWorkshop(t, 1, 1, api)
		s.add(1, chore{Name: "blocker", Takes: time.Minute})
		s.add(3, chore{Name: "job", Key: "a"})
		time.Sleep(10 * time.Second)
		equal(t, api.Pause(t.Context(), s.Node(0), "a"), nil)
		s.add(20, chore{Name: "free", Takes: time.Second})
		s.add(20, chore{Name: "other key", Key: "b", Takes: time.Second})
		s.expect("other key", 20, 100*time.Second)
		s.expect("free", 20, 25*time.Second)
		equal(t, s.count(s.attempts, "job", 0), 0)
		equal(t, api.Resume(t.Context(), s.Node(0), "a"), nil)
		s.expect("job", 3, 2*time.Second)
	})
}

func TestShortJobsDoNotWaitForEachLongOne(t *testing.T) {
	for _, tenants := range []int{3, 4, 12} {
		bubble(t, tenants, func(t *testing.T) {
			s := newWorkshop(t, 1+tenants%3, 100, entity.NewLimit("api", entity.Total(4)))
			for range 6 {
				for i := range tenants {
					s.add(1, chore{Name: "long", Key: fmt.Sprint(i), Takes: 8 * time.Minute})
				}
			}
			s.add(60, chore{Name: "short", Key: "short", Takes: time.Second})
			s.expect("short", 1, time.Duration((tenants+3)/4)*8*time.Minute) // each has had one turn
			s.expect("short", 60, 65*time.Second)
		})
	}
}

func TestRatesAndPausesInUse(t *testing.T) {
	perMinute := entity.KeyRate(1, time.Minute)
	for name, test := range map[string]func(context.Context, *limitedSite){
		"a raised rate does not wait out the old one": func(ctx context.Context, s *limitedSite) {
			equal(s.t, s.limit.SetAll(ctx, s.Node(0), entity.Rate(1, 10*time.Minute)), nil)
			s.add(3, limitedJob{Key: "a"})
			s.wantBegun(time.Minute, "a", 1)
			equal(s.t, s.limit.SetAll(ctx, s.Node(0), entity.Rate(1, 2*time.Minute)), nil)
			s.await(3)
			equal(s.t, fmt.Sprint(s.gaps("a")), "[2m0s 2m0s]")
		},
		"a changed key keeps its count": func(ctx context.Context, s *limitedSite) {
			s.add(3, limitedJob{Key: "a"})
			for i := range 50 {
				time.Sleep(time.Second)
				equal(s.t, s.limit.Set(ctx, s.Node(0), "a", entity.KeyRate(1+i%2*2, time.Minute)), nil)
			}
			equal(s.t, fmt.Sprint(s.gaps("a")), "[20s 20s]")
		},
		"keys do not share their rate": func(_ context.Context, s *limitedSite) {
			for i := range 10 {
				s.add(2, limitedJob{Key: fmt.Sprint("a", i)})
			}
			s.wantBegun(time.Second, "a", 10)
			s.wantBegun(time.Minute, "a", 20)
		},
		"a backoff does not slow a key": func(ctx context.Context, s *limitedSite) {
			equal(s.t, s.limit.SetAll(ctx, s.Node(0), entity.KeyRate(1, 2*time.Second)), nil)
			s.add(1, limitedJob{Key: "a", Fails: true}, limitedJob{Key: "b", Fails: true})
			s.add(20, limitedJob{Key: "a"})
			s.wantBegun(29*time.Second, "a", 15)
		},
		"a rate for each second": func(ctx context.Context, s *limitedSite) {
			equal(s.t, s.limit.Set(ctx, s.Node(0), "a", entity.KeyRate(10, time.Second)), nil)
			s.add(50, limitedJob{Key: "a"})
			s.wantBegun(2950*time.Millisecond, "a", 30)
			equal(s.t, strings.Contains(waitsOf(s.Node(0), entity.WaitLimit), `key "a" has KeyRate(10, 1s)`), true)
		},
		"a retry waits for a pause, also after a crash": func(ctx context.Context, s *limitedSite) {
			s.add(1, limitedJob{Key: "a1", Fails: true}, limitedJob{Key: "a2", Takes: 30 * time.Second})
			s.wantBegun(time.Second, "a", 2)
			equal(s.t, s.limit.PauseAll(ctx, s.Node(0)), nil)
			s.Kill(0)
			equal(s.t, s.Restart(0), nil)
			s.wantBegun(3*time.Minute, "a", 2)
			equal(s.t, s.limit.ResumeAll(ctx, s.Node(0)), nil)
			s.wantBegun(time.Second, "a", 4)
			s.await(2)
		},
		"cancelled work uses no grant": func(ctx context.Context, s *limitedSite) {
			equal(s.t, s.limit.Pause(ctx, s.Node(0), "a"), nil)
			ids := s.add(10, limitedJob{Key: "a"})
			time.Sleep(time.Second)
			for _, id := range ids[:9] {
				ok(s.cancel(ctx, s.App(0), "a", id))
			}
			time.Sleep(time.Second)
			equal(s.t, s.limit.Resume(ctx, s.Node(0), "a"), nil)
			s.wantBegun(time.Second, "a", 1)
		},
		"a quiet time costs no wait and saves no grants": func(_ context.Context, s *limitedSite) {
			s.add(1, limitedJob{Key: "a"})
			time.Sleep(10 * time.Minute)
			s.add(5, limitedJob{Key: "a"})
			s.wantBegun(time.Second, "a", 2)
		},
	} {
		bubble(t, name, func(t *testing.T) { test(t.Context(), newLimitedSite(t, 1, entity.NewLimit("api", perMinute))) })
	}
}

func TestBadChangesOfALimitAreRefused(t *testing.T) {
	ctx, sandbox, api := t.Context(), entity.NewStrictSandbox(), entity.NewLimit("api")
	defer sandbox.Close()
	equal(t, errors.Is(api.PauseAll(ctx, sandbox), entity.ErrNotJoined), true)
	equal(t, api.In(sandbox), nil)
	typ := entity.Stored[int]("tenant")
	suspend := entity.Method(typ, "suspend", func(_ *int, c entity.Ctx, _ int) (int, error) { return 0, api.Pause(c, sandbox, c.ID()) })
	_, inMethod := suspend(ctx, ok(typ.In(sandbox)), "a", 0)
	for want, err := range map[string]error{
		"only PerKey and KeyRate": api.Set(ctx, sandbox, "a", entity.Total(1)),
		"must be positive":        api.Set(ctx, sandbox, "a", entity.PerKey(0)),
		"one attempt a minute":    api.Set(ctx, sandbox, "a", entity.KeyRate(59, time.Hour)),
		"a Burst needs a Rate":    api.SetAll(ctx, sandbox, entity.Burst(1)),
		"512 KiB":                 api.Pause(ctx, sandbox, strings.Repeat("k", 600_000)),
		"use a task":              inMethod,
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
