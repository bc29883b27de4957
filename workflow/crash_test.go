//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A trapStore calls a function at one commit, before or after it is applied.
type trapStore struct {
	*store.Memory
	commits atomic.Int64
	at      int64
	before  bool
	trap    func() error
}

func (s *trapStore) Commit(ctx context.Context, b driver.Batch) (err error) {
	time.Sleep(time.Millisecond)
	trapped := s.commits.Add(1) == s.at
	if !trapped || !s.before {
		err = s.Memory.Commit(ctx, b)
	}
	if trapped {
		return errors.Join(err, s.trap())
	}
	return err
}

type tripNode struct {
	stocks *entity.Client[Stock]
	trips  *workflow.Runs[bool, string]
}

// A trip is a workflow with every kind of step. Its outside effects are idempotent by their keys.
type trip struct {
	*troupetest.Cluster[tripNode]
	db *trapStore

	mu      sync.Mutex
	effects map[string]string // by key
}

func (tr *trip) effect(w workflow.Ctx, name string) error {
	_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) {
		tr.mu.Lock()
		tr.effects[entity.TaskKey(ctx)] = name
		tr.mu.Unlock()
		if name == "book car" && entity.TaskAttempt(ctx) == 1 {
			return 0, errors.New("the answer was lost")
		}
		select {
		case <-time.After(100 * time.Millisecond):
			return 0, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}, entity.Attempts(2))
	return err
}

func (tr *trip) book(w workflow.Ctx, what string) error {
	err := tr.effect(w, "book "+what)
	if err == nil {
		w.OnFailure("undo "+what, func(w workflow.Ctx) error { return tr.effect(w, "cancel "+what) })
	}
	return err
}

func startTrip(t *testing.T, nodes int, db *trapStore) *trip {
	tr := &trip{db: db, effects: map[string]string{}}
	visa := workflow.New("visa", func(w workflow.Ctx, _ int) (int, error) { return 1, workflow.Sleep(w, "queue", 3*time.Second) })
	trips := workflow.New("trip", func(w workflow.Ctx, fail bool) (string, error) {
		if _, err := workflow.Call(w, "reserve", Reserve, "seats", 1); err != nil {
			return "", err
		}
		w.OnFailure("release", func(w workflow.Ctx) error {
			_, err := workflow.Call(w, "unreserve", Reserve, "seats", -1)
			return err
		})
		car := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, tr.book(w, "car") })
		err := errors.Join(tr.book(w, "flight"), tr.book(w, "hotel"))
		_, carErr := car.Get(w)
		n, visaErr := workflow.Child(w, "visa", visa, w.ID(), 0)
		if _, timeout := ping.Wait(w, "objection", 2*time.Second); !errors.Is(timeout, workflow.ErrTimeout) {
			err = timeout
		}
		if err = errors.Join(err, carErr, visaErr); err == nil && fail {
			err = errDeclined
		}
		return fmt.Sprint("visa ", n), err
	})
	tr.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (app tripNode, _ error) {
		var errs [3]error
		app.stocks, errs[0] = Stocks.Join(n, entity.Sharding{Shards: 2})
		_, errs[1] = visa.Join(n, entity.Sharding{Shards: 2})
		app.trips, errs[2] = trips.Join(n, entity.Sharding{Shards: 2})
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	return tr
}

// outcome waits without any call, so the run must finish by itself.
func (tr *trip) outcome(t *testing.T) string {
	time.Sleep(20 * time.Second)
	run := ok(tr.App(0).trips.Status(t.Context(), "a"))
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return fmt.Sprint(run.Status, " ", ok(Reserve(t.Context(), tr.App(0).stocks, "seats", 0)), " ", slices.Sorted(maps.Values(tr.effects)))
}

// atEveryCommit runs a trip once for each commit, until one ends before its disturbance.
func atEveryCommit(t *testing.T, fail, before bool, stop bool, disturb func(*testing.T, *trip), verify func(t *testing.T, outcome string)) {
	for at, reached := int64(1), true; reached && !t.Failed(); at++ {
		synctest.Test(t, func(t *testing.T) {
			sprung, disturbed := make(chan struct{}), make(chan struct{})
			tr := startTrip(t, 1, &trapStore{Memory: store.NewMemory(), at: at, before: before, trap: func() error {
				if close(sprung); stop {
					<-disturbed
					return store.ErrUnknown
				}
				return nil
			}})
			go func() { _ = tr.App(0).trips.Start(t.Context(), "a", fail) }()
			select {
			case <-sprung:
				time.AfterFunc(time.Millisecond, func() { close(disturbed) })
				disturb(t, tr)
			case <-time.After(20 * time.Second):
				reached = false
				if at < 15 {
					t.Errorf("a run has only %d commits", at-1)
				}
			}
			if at == 1 { // the start may have been lost
				check(tr.App(0).trips.Start(t.Context(), "a", fail))
			}
			if verify(t, tr.outcome(t)); t.Failed() {
				t.Logf("at commit %d: %v", at, ok(tr.App(0).trips.Steps(t.Context(), "a")))
			}
		})
	}
}

const (
	booked = "succeeded 1 [book car book flight book hotel]"
	undone = "failed 0 [book car book flight book hotel cancel car cancel flight cancel hotel]"
)

func crash(t *testing.T, tr *trip) {
	tr.Kill(0)
	equal(t, tr.Restart(0), nil)
}

func TestCrashAtEveryCommit(t *testing.T) {
	for fail, want := range map[bool]string{false: booked, true: undone} {
		for _, before := range []bool{false, true} {
			atEveryCommit(t, fail, before, true, crash, func(t *testing.T, got string) { equal(t, got, want) })
		}
	}
}

func TestCancelAtEveryCommit(t *testing.T) {
	cancelled := 0
	for _, crashes := range []bool{false, true} {
		atEveryCommit(t, false, false, false, func(t *testing.T, tr *trip) {
			if err := tr.App(0).trips.Cancel(t.Context(), "a"); err != nil && !errors.Is(err, workflow.ErrFinished) {
				t.Error(err)
			}
			if crashes {
				crash(t, tr)
			}
		}, func(t *testing.T, got string) {
			if got == booked {
				return
			}
			cancelled++
			contains(t, got, "cancelled 0 [")
			for _, what := range []string{"car", "flight", "hotel"} {
				equal(t, strings.Count(got, "cancel "+what), strings.Count(got, "book "+what))
			}
		})
	}
	if cancelled < 20 {
		t.Errorf("only %d runs were cancelled", cancelled)
	}
}

func TestRunsSurviveRollingRestartsAndKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := startTrip(t, 3, &trapStore{Memory: store.NewMemory()})
		const rounds, each = 6, 10
		for round := range rounds {
			for i := range each {
				check(tr.App((round+1)%3).trips.Start(t.Context(), fmt.Sprint(round, "-", i), false))
				time.Sleep(30 * time.Millisecond)
			}
			if round < 3 {
				equal(t, tr.Leave(round%3), nil)
			} else {
				tr.Kill(round % 3)
			}
			equal(t, tr.Restart(round%3), nil)
		}
		time.Sleep(2 * time.Minute)
		succeeded := 0
		for _, err := range tr.App(0).trips.List(t.Context(), workflow.Succeeded, 0) {
			equal(t, err, nil)
			succeeded++
		}
		equal(t, succeeded, rounds*each)
		equal(t, ok(Reserve(t.Context(), tr.App(0).stocks, "seats", 0)), rounds*each)
		equal(t, len(tr.effects), 3*rounds*each)
	})
}

func TestWhyNamesAStalledRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := workflow.New("broken", func(workflow.Ctx, int) (int, error) { panic("boom") })
		var log strings.Builder
		c := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[int, int], error) { return broken.Join(n) },
			func(_ int, c *troupe.Config) {
				c.Store, c.Log = store.NewMemory(), slog.New(slog.NewTextHandler(&log, nil))
			})
		check(c.App(0).Start(t.Context(), "a", 0))
		time.Sleep(10 * time.Second)
		contains(t, c.Node(0).Why().Waits, `workflow "broken" has 1 stalled run; the first is "a": panicked: boom`)
		synctest.Wait()
		contains(t, log.String(), `msg="run stalled"`)
		contains(t, log.String(), "crash_test.go:") // the stack
	})
}

func TestWhyNamesAnInputFieldThatTheCodeLacks(t *testing.T) {
	type v1 struct{ N int }
	type v2 struct{ N, VIP int }
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		onStore := func(_ int, c *troupe.Config) { c.Store = db }
		newer := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[v2, int], error) {
			return workflow.New("w", func(w workflow.Ctx, in v2) (int, error) { return in.N, workflow.Sleep(w, "sleep", time.Hour) }).Join(n)
		}, onStore)
		check(newer.App(0).Start(t.Context(), "a", v2{3, 1}))
		check(newer.Leave(0))
		older := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[v1, int], error) {
			return workflow.New("w", func(w workflow.Ctx, in v1) (int, error) { return in.N, workflow.Sleep(w, "sleep", time.Hour) }).Join(n)
		}, onStore)
		time.Sleep(2 * time.Hour)
		equal(t, ok(older.App(0).Status(t.Context(), "a")).Status, workflow.Stalled)
		contains(t, older.Node(0).Why().Waits, "the input has data in the field VIP")
	})
}
