//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type limitedJob struct {
	Key, Name string
	Priority  int
	Takes     time.Duration
	Fails     bool // in its first attempt
}

// A limitedSite runs jobs under a limit, and records them as an outside service would.
type limitedSite struct {
	*troupetest.Cluster[*entity.Client[int]]
	t      *testing.T
	start  entity.Op[int, []limitedJob, []entity.TaskID]
	cancel entity.Op[int, entity.TaskID, entity.None]
	done   entity.ViewOp[int, entity.None, int]

	mu            sync.Mutex
	limit         *entity.Limit  // for the nodes that start from now on
	running, peak map[string]int // by key, and "" for all
	names         []string
	began         []time.Time
}

func newLimitedSite(t *testing.T, nodes int, limit *entity.Limit, options ...entity.Option) *limitedSite {
	s := &limitedSite{t: t, limit: limit, running: map[string]int{}, peak: map[string]int{}}
	typ, task, db := entity.Stored[int]("caller"), entity.NewTask[limitedJob, int]("job", options...), store.NewMemory()
	ended := entity.Method(typ, "ended", func(n *int, _ entity.Ctx, r entity.Result[int]) (entity.None, error) {
		*n += r.Value
		return entity.None{}, nil
	})
	s.start = entity.Method(typ, "start", func(_ *int, c entity.Ctx, jobs []limitedJob) (ids []entity.TaskID, _ error) {
		for _, j := range jobs {
			ids = append(ids, entity.Start(c, task.With(limit.For(j.Key), entity.Priority(j.Priority)), j, ended))
		}
		return ids, nil
	})
	s.cancel = entity.Method(typ, "cancel", func(_ *int, c entity.Ctx, id entity.TaskID) (entity.None, error) {
		c.CancelTask(id)
		return entity.None{}, nil
	})
	s.done = entity.View(typ, "done", func(n *int, _ entity.None) (int, error) { return *n, nil })
	s.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		few := entity.Sharding{Shards: 6}
		if err := errors.Join(task.Join(n, s.work, few), s.limit.Join(n, few)); err != nil {
			return nil, err
		}
		return typ.Join(n, few)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	return s
}

func (s *limitedSite) work(ctx context.Context, j limitedJob) (int, error) {
	s.count(j, 1)
	defer s.count(j, -1)
	if j.Fails && entity.TaskAttempt(ctx) == 1 {
		return 0, entity.RetryAfter(time.Minute, errors.New("busy"))
	}
	return 1, sleep(ctx, j.Takes)
}

func (s *limitedSite) count(j limitedJob, change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range []string{j.Key, ""} {
		s.running[key] += change
		s.peak[key] = max(s.peak[key], s.running[key])
	}
	if change > 0 {
		s.names, s.began = append(s.names, j.Key+j.Name), append(s.began, time.Now())
	}
}

func (s *limitedSite) add(times int, jobs ...limitedJob) []entity.TaskID {
	return ok(s.start(s.t.Context(), s.App(0), "a", slices.Repeat(jobs, times)))
}

func (s *limitedSite) seen() (order, peaks string, began []time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.names, " "), fmt.Sprint(s.peak), slices.Clone(s.began)
}

func (s *limitedSite) await(jobs int) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	for u, err := range s.done.Watch(ctx, s.App(0), "a", entity.None{}, 0) {
		if err != nil || u.Value >= jobs {
			equal(s.t, fmt.Sprint(u.Value, err), fmt.Sprint(jobs, nil))
			return
		}
	}
}

func TestLimitHoldsUnderFaults(t *testing.T) {
	for _, kill := range []bool{false, true} {
		bubble(t, kill, func(t *testing.T) {
			s := newLimitedSite(t, 3, entity.NewLimit("api", entity.PerKey(2), entity.Total(5)))
			s.add(20, limitedJob{Key: "a", Takes: 7 * time.Second}, limitedJob{Key: "b", Takes: 3 * time.Second}, limitedJob{Key: "c", Takes: 5 * time.Second})
			for i := range 4 {
				time.Sleep(8 * time.Second)
				if kill {
					s.Kill(i % 3)
				}
				equal(t, s.Restart(i%3), nil)
			}
			s.await(60)
			_, peaks, _ := s.seen()
			equal(t, peaks, "map[:5 a:2 b:2 c:2]")
		})
	}
}

func TestKeysTakeTurnsAndPrioritiesGoFirst(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		s := newLimitedSite(t, 3, entity.NewLimit("api", entity.Total(1)))
		s.add(1, limitedJob{Key: "x", Takes: 20 * time.Second})
		for _, key := range []string{"a", "b"} {
			time.Sleep(5 * time.Second)
			job := func(name string, priority int) limitedJob {
				return limitedJob{Key: key, Name: name, Priority: priority, Takes: time.Second}
			}
			s.add(1, job("5", -1), job("2", 0), job("3", 0), job("1", 7), job("4", 0))
		}
		s.await(11)
		order, _, _ := s.seen()
		equal(t, order, "x a1 b1 a2 b2 a3 b3 a4 b4 a5 b5")
	})
}

func TestABacklogDoesNotDelayAnotherKey(t *testing.T) {
	for name, option := range map[string]entity.LimitOption{
		"per key": entity.PerKey(2), "total": entity.Total(1), "rate": entity.Rate(1, time.Second), "more permits than slots": entity.PerKey(100),
	} {
		bubble(t, name, func(t *testing.T) {
			s := newLimitedSite(t, 1, entity.NewLimit("api", option), entity.Parallel(4))
			s.add(300, limitedJob{Key: "a", Takes: time.Second})
			time.Sleep(3500 * time.Millisecond)
			s.add(1, limitedJob{Key: "b"})
			time.Sleep(2 * time.Second)
			if order, _, _ := s.seen(); !strings.Contains(order, "b") {
				t.Errorf("after two durations, these have begun: %s", order)
			}
		})
	}
}

func TestRateSpacesAttemptsAndSurvivesARestart(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		s := newLimitedSite(t, 1, entity.NewLimit("api", entity.Rate(2, time.Minute), entity.Burst(2)))
		s.add(10, limitedJob{Key: "a"})
		time.Sleep(5 * time.Second)
		equal(t, s.Restart(0), nil)
		s.await(5)
		_, _, began := s.seen()
		var offsets []time.Duration
		for _, at := range began {
			offsets = append(offsets, at.Sub(began[0]).Round(time.Second))
		}
		equal(t, fmt.Sprint(offsets), "[0s 0s 0s 30s 1m0s]")

		s.limit = entity.NewLimit("api", entity.Rate(10, time.Second))
		equal(t, s.Restart(0), nil)
		time.Sleep(5 * time.Second)
		_, _, began = s.seen()
		equal(t, len(began), 10)
	})
}

func TestWaitingForAPermitCostsNothing(t *testing.T) {
	one := entity.NewLimit("api", entity.PerKey(1))
	bubble(t, "no attempt, timeout, slot or goroutine", func(t *testing.T) {
		s := newLimitedSite(t, 1, one, entity.Attempts(1), entity.Timeout(30*time.Second), entity.Parallel(2))
		s.add(2, limitedJob{Key: "a", Takes: 25 * time.Second})
		time.Sleep(time.Second)
		before := runtime.NumGoroutine()
		s.add(500, limitedJob{Key: "a"})
		s.add(1, limitedJob{Key: "b"})
		time.Sleep(20 * time.Second)
		s.await(1)
		if more := runtime.NumGoroutine() - before; more > 100 {
			t.Errorf("500 waiting tasks have %d goroutines", more)
		}
		if why := waitsOf(s.Node(0), entity.WaitLimit); !strings.Contains(why, `501 tasks "job" wait for limit "api"`) {
			t.Errorf("/why has %q", why)
		}
		s.await(503)
		equal(t, waitsOf(s.Node(0), entity.WaitLimit), "")
	})
	bubble(t, "a backoff and a cancellation free the permit", func(t *testing.T) {
		s := newLimitedSite(t, 3, one)
		var ids []entity.TaskID
		for _, j := range []limitedJob{{Name: "1", Fails: true}, {Name: "2", Takes: time.Hour}, {Name: "3"}, {Name: "4"}} {
			j.Key = "a"
			ids = append(ids, s.add(1, j)...)
			time.Sleep(3 * time.Second)
		}
		for _, id := range []entity.TaskID{ids[2], ids[1]} {
			ok(s.cancel(t.Context(), s.App(0), "a", id))
			time.Sleep(3 * time.Second)
		}
		s.await(2)
		order, _, _ := s.seen()
		equal(t, order, "a1 a2 a4 a1")
	})
}

func TestMisplacedLimitsAreReported(t *testing.T) {
	sandbox, a, b := entity.NewStrictSandbox(), entity.NewLimit("a"), entity.NewLimit("b")
	defer sandbox.Close()
	work := func(context.Context, int) (int, error) { return 0, nil }
	typ, task := entity.Stored[int]("caller"), entity.NewTask[int, int]("job")
	ended := entity.Method(typ, "ended", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	start := entity.Method(typ, "start", func(_ *int, c entity.Ctx, i int) (entity.TaskID, error) {
		return entity.Start(c, task.With([]entity.Option{a.For(""), entity.Attempts(1)}[i]), 0, ended), nil
	})
	equal(t, task.In(sandbox, work), nil)
	callers := ok(typ.In(sandbox))
	_, unjoined := start(t.Context(), callers, "a", 0)
	_, foreign := start(t.Context(), callers, "a", 1)
	_, onType := entity.Stored[int]("other", a.For("")).In(sandbox)
	for want, err := range map[string]error{
		"must be positive":      entity.NewLimit("x", entity.PerKey(0)).In(sandbox),
		"a positive period":     entity.NewLimit("x", entity.Rate(1, 0)).In(sandbox),
		"a Burst needs a Rate":  entity.NewLimit("x", entity.Burst(1)).In(sandbox),
		"a limit's name":        entity.NewLimit("x/y").In(sandbox),
		"only one limit":        entity.NewTask[int, int]("x", a.For(""), b.For("")).In(sandbox, work),
		"Priority needs":        entity.NewTask[int, int]("x", entity.Priority(1)).In(sandbox, work),
		"only option is Expire": entity.NewStream[int]("x", a.For("")).In(sandbox),
		"this node: limit a":    unjoined,
		"the options of With":   foreign,
		"are for tasks":         onType,
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
