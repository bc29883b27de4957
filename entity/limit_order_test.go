//go:build full || acceptance

package entity_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type chore struct {
	Kind      int    // of task
	Name, Key string // without a key, it needs no permit
	Priority  int
	Takes     time.Duration
	Failures  int // before it succeeds
}

const always = 1 << 30

// A workshop has two kinds of task that share a limit.
type workshop struct {
	*troupetest.Cluster[*entity.Client[int]]
	t     *testing.T
	start entity.Op[int, []chore, entity.None]

	mu             sync.Mutex
	attempts, done map[string]int // by name
}

func newWorkshop(t *testing.T, nodes, parallel int, limit *entity.Limit, configure ...troupetest.Option) *workshop {
	s := &workshop{t: t, attempts: map[string]int{}, done: map[string]int{}}
	typ, db, backoff := entity.Stored[int]("caller"), store.NewMemory(), entity.Backoff(time.Second, time.Second)
	kinds := []*entity.Task[chore, int]{entity.NewTask[chore, int]("first", backoff, entity.Parallel(parallel), entity.Timeout(2*time.Hour)), entity.NewTask[chore, int]("second", backoff)}
	ended := entity.Method(typ, "ended", func(*int, entity.Ctx, entity.Result[int]) (entity.None, error) { return entity.None{}, nil })
	s.start = entity.Method(typ, "start", func(_ *int, c entity.Ctx, chores []chore) (entity.None, error) {
		for _, j := range chores {
			task := kinds[j.Kind]
			if j.Key != "" {
				task = task.With(limit.For(j.Key), entity.Priority(j.Priority))
			}
			entity.Start(c, task, j, ended)
		}
		return entity.None{}, nil
	})
	s.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		few := entity.Sharding{Shards: 6}
		if err := errors.Join(kinds[0].Join(n, s.work, few), kinds[1].Join(n, s.work, few), limit.Join(n, few)); err != nil {
			return nil, err
		}
		return typ.Join(n, few)
	}, append(configure, func(_ int, c *troupe.Config) {
		c.Store, c.Log = cmp.Or[store.Store](c.Store, db), slog.New(slog.DiscardHandler)
	})...)
	return s
}

func (s *workshop) work(ctx context.Context, j chore) (int, error) {
	s.count(s.attempts, j.Name, 1)
	if entity.TaskAttempt(ctx) <= j.Failures {
		return 0, errors.New("busy")
	}
	err := sleep(ctx, j.Takes)
	if err == nil {
		s.count(s.done, j.Name, 1)
	}
	return 0, err
}

func (s *workshop) count(counts map[string]int, name string, change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts[name] += change
	return counts[name]
}

func (s *workshop) add(times int, j chore) {
	chores := make([]chore, times)
	for i := range chores {
		chores[i] = j
	}
	ok(s.start(s.t.Context(), s.App(0), "a", chores))
	time.Sleep(100 * time.Millisecond)
}

// expect waits until some chores of a name are done.
func (s *workshop) expect(name string, count int, within time.Duration) {
	s.t.Helper()
	for deadline := time.Now().Add(within); s.count(s.done, name, 0) < count; time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			s.t.Fatalf("after %v, %d of %q are done, want %d", within, s.count(s.done, name, 0), name, count)
		}
	}
}

func TestRetriesAndFirstAttemptsShareThePermits(t *testing.T) {
	rate := entity.NewLimit("api", entity.Rate(1, time.Second))
	for name, nodes := range map[string]int{"one node": 1, "two nodes": 2, "three nodes": 3} {
		bubble(t, name, func(t *testing.T) {
			s := newWorkshop(t, nodes, 100, rate)
			s.add(20, chore{Name: "bad", Key: "a", Failures: always})
			s.add(1, chore{Name: "good", Key: "a"})
			s.expect("good", 1, 45*time.Second)
			s.add(1, chore{Name: "flaky", Key: "a", Failures: 1})
			s.expect("flaky", 1, 45*time.Second)
		})
	}
	bubble(t, "a retry does not wait for a backlog", func(t *testing.T) {
		s := newWorkshop(t, 1, 100, entity.NewLimit("api", entity.Total(1)))
		s.add(1, chore{Name: "flaky", Key: "a", Failures: 3})
		s.add(100, chore{Name: "backlog", Key: "a", Takes: time.Second})
		s.expect("flaky", 1, 15*time.Second)
	})
}

func TestAFreePermitGoesToTheKeyThatHoldsTheFewest(t *testing.T) {
	for name, c := range map[string]struct {
		nodes, parallel int
		limit           *entity.Limit
	}{
		"total":          {1, 100, entity.NewLimit("api", entity.Total(4))},
		"three nodes":    {3, 100, entity.NewLimit("api", entity.Total(4))},
		"total and rate": {1, 100, entity.NewLimit("api", entity.Total(4), entity.Rate(1, time.Second))},
		"slots":          {1, 4, entity.NewLimit("api", entity.PerKey(100))},
		"slots and rate": {1, 4, entity.NewLimit("api", entity.Rate(1, time.Second))},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newWorkshop(t, c.nodes, c.parallel, c.limit)
			s.add(100, chore{Name: "long", Key: "a", Takes: 2 * time.Minute})
			time.Sleep(10 * time.Second)
			s.add(60, chore{Name: "short", Key: "b", Takes: time.Second})
			s.expect("short", 60, 4*time.Minute)
			s.expect("long", 8, 3*time.Minute)
		})
	}
	bubble(t, "a rate is shared with long attempts", func(t *testing.T) {
		s := newWorkshop(t, 1, 100, entity.NewLimit("api", entity.Rate(1, time.Second)))
		s.add(200, chore{Name: "short", Key: "b"})
		s.add(20, chore{Name: "long", Key: "a", Takes: time.Minute})
		s.expect("long", 20, 2*time.Minute)
	})
}

func TestAnUnusedPermitIsReturned(t *testing.T) {
	for name, limit := range map[string]*entity.Limit{
		"per key":          entity.NewLimit("api", entity.PerKey(1)),
		"total and a rate": entity.NewLimit("api", entity.Total(1), entity.Rate(1, time.Second)),
	} {
		bubble(t, name, func(t *testing.T) {
			s := newWorkshop(t, 1, 1, limit)
			s.add(1, chore{Name: "blocker", Takes: 10 * time.Minute})
			s.add(20, chore{Name: "blocked", Key: "a"})
			s.add(10, chore{Kind: 1, Name: "other", Key: "a", Takes: time.Second})
			s.expect("other", 10, 15*time.Second)
			s.expect("blocked", 20, 11*time.Minute)
		})
	}
}

func TestWorkGetsBothASlotAndAPermitThatOthersKeepBusy(t *testing.T) {
	for _, c := range []struct{ slot, permit time.Duration }{{10 * time.Second, 0}, {7 * time.Second, time.Minute}, {time.Minute, 7 * time.Second}, {23 * time.Second, 19 * time.Second}} {
		bubble(t, fmt.Sprint(c), func(t *testing.T) {
			s := newWorkshop(t, 1, 1, entity.NewLimit("api", entity.Total(1)))
			s.add(500, chore{Name: "unlimited", Takes: c.slot})
			s.add(2, chore{Name: "both", Key: "a"})
			s.add(20, chore{Name: "rival", Key: "b"})
			s.add(500, chore{Kind: 1, Name: "other", Key: "c", Takes: c.permit})
			s.expect("both", 2, 20*time.Minute)
			s.expect("unlimited", 5, 5*time.Minute)
			s.expect("other", 5, 5*time.Minute)
		})
	}
}

func TestWhyNamesALimitsNumbersAndCounts(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newWorkshop(t, 3, 100, entity.NewLimit("api", entity.PerKey(2), entity.Total(3), entity.Rate(100, time.Second)))
		s.add(30, chore{Key: "a", Takes: time.Minute})
		time.Sleep(10 * time.Second)
		want := "the limit has PerKey(2) Total(3) Rate(100, 1s) Burst(5), and in the cluster 2 hold a permit and 28 wait"
		if why := waitsOf(s.Node(0), entity.WaitLimit); !strings.Contains(why, want) {
			t.Errorf("/why has %q, want %q", why, want)
		}
	})
}

func TestARateKeepsTheOrderAndCatchesUp(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newLimitedSite(t, 3, entity.NewLimit("api", entity.Rate(1, 10*time.Second)))
		s.add(1, limitedJob{Key: "a", Name: "0"})
		time.Sleep(2 * time.Second)
		job := func(name string, priority int) limitedJob {
			return limitedJob{Key: "a", Name: name, Priority: priority}
		}
		s.add(1, job("4", 0), job("5", 0), job("1", 2), job("6", 0), job("3", 1), job("2", 2))
		s.await(7)
		time.Sleep(10 * time.Second)
		added := time.Now()
		s.add(1, job("7", 0))
		s.await(8)
		order, _, began := s.seen()
		equal(t, order, "a0 a1 a2 a3 a4 a5 a6 a7")
		equal(t, began[6].Sub(began[0]).Round(time.Second), time.Minute)
		equal(t, began[7].Sub(added) < time.Second, true)
	})
}

func TestNoPermitIsIdleWhileTasksWait(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newWorkshop(t, 3, 100, entity.NewLimit("api", entity.PerKey(5)))
		s.add(100, chore{Name: "job", Key: "a", Takes: time.Second})
		s.expect("job", 100, 22*time.Second)
	})
}

func TestAKeyThatIsBusyElsewhereGetsASlot(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		s := newWorkshop(t, 1, 1, entity.NewLimit("api", entity.PerKey(5)))
		s.add(200, chore{Name: "rival", Key: "b", Takes: 700 * time.Millisecond})
		s.add(3, chore{Kind: 1, Name: "elsewhere", Key: "a", Takes: 5 * time.Minute})
		s.add(1, chore{Name: "overtaken", Key: "a"})
		s.add(200, chore{Kind: 1, Name: "elsewhere", Key: "a", Takes: time.Second})
		s.expect("overtaken", 1, 15*time.Second)
	})
}
