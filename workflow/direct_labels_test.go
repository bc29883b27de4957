package workflow_test

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestAMethodKeepsTheProfilerLabelsOfAnInterceptor(t *testing.T) {
	labelling := intercept.Interceptor{Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
		pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("entity", m.Type+"/"+m.ID)))
		return ctx, func(error) { pprof.SetGoroutineLabels(ctx) }
	}}
	for _, mode := range []directtest.Mode{directtest.Never, directtest.Always} {
		bubble(t, string(mode), func(t *testing.T) {
			probes := entity.Stored[int]("probe")
			isLabelled := entity.Method(probes, "look", func(_ *int, c entity.Ctx, _ entity.None) (bool, error) {
				var profile strings.Builder
				err := pprof.Lookup("goroutine").WriteTo(&profile, 1)
				return strings.Contains(profile.String(), `"entity":"probe/`+c.ID()+`"`), err
			})
			flow := workflow.New("looks", func(w workflow.Ctx, _ entity.None) (bool, error) {
				return workflow.Call(w, "look", isLabelled, w.ID(), none)
			})
			runs := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[entity.None, bool], error) {
				mode.Set(n)
				ok(probes.Join(n, entity.Sharding{Shards: 1}))
				return flow.Join(n, entity.Sharding{Shards: 1})
			}, func(_ int, c *troupe.Config) {
				c.Store, c.Interceptors = store.NewMemory(), []intercept.Interceptor{labelling}
			}).App(0)
			for i := range 3 {
				id := fmt.Sprint(mode, i)
				check(runs.Start(t.Context(), id, none))
				equal(t, ok(runs.Result(t.Context(), id)), true)
			}
		})
	}
}

// After pprof.Do, the goroutine no longer has the labels that identify its method.
func TestACallOfAMethodThatSetsProfilerLabelsIsAppliedOnce(t *testing.T) {
	bubble(t, "after pprof.Do", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.extend(func(c entity.Ctx, text string) (string, error) {
			pprof.Do(context.Background(), pprof.Labels("phase", "pricing"), func(context.Context) {})
			if c.ID() == "card" {
				_, _ = s.note(context.Background(), s.App(0).ledgers, "a", "by "+text) // the entries show its outcome
			}
			return "", nil
		})
		check(s.Restart(0))
		for i := range 30 {
			s.run(fmt.Sprint("w", i), fmt.Sprint("w", i))
		}
		time.Sleep(time.Minute)
		s.run("r", "a", "card")
		time.Sleep(time.Minute)
		equal(t, s.entries("a"), "[r.0 by r.1]")
	})
}

// The first direct call that sets labels is kept, because undoing it would repeat the calls that the labels have hidden.
func TestAQualifiedMethodThatSetsProfilerLabelsGetsRequests(t *testing.T) {
	bubble(t, "after its first pprof.Do", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		s.extend(func(c entity.Ctx, text string) (string, error) {
			if c.ID() == "card" {
				pprof.Do(context.Background(), pprof.Labels("phase", "audit"), func(ctx context.Context) {
					_, _ = s.note(ctx, s.App(0).ledgers, "audit", "by "+text) // the entries show its outcome
				})
			}
			return "", nil
		})
		time.Sleep(time.Minute)
		s.run("first", "card")
		s.db.failOnce(func(func() error) error { return store.ErrUnknown })
		s.run("second", "card")
		equal(t, s.entries("audit"), "[by first.0 by second.0]")
	})
}

// A method that wakes an actor may start one of the scheduler's workers, which all actors and entities share.
func TestADirectCallFailsNoCallOfAnActor(t *testing.T) {
	bubble(t, "on a new worker", func(t *testing.T) {
		s := newLedgerSite(t, 1, directtest.Default)
		allAwake := make(chan struct{})
		var calls sync.WaitGroup
		auditors := make([]actor.Ref[string], 300) // more than there are idle workers
		for i := range auditors {
			auditors[i] = ok(actor.Spawn(s.Node(0).System(), fmt.Sprint("auditor", i), func(*actor.Ctx[string]) (actor.Behavior[string], error) {
				return func(_ *actor.Ctx[string], text string) error {
					defer calls.Done()
					<-allAwake
					if _, err := s.note(context.Background(), s.App(0).ledgers, "audit", text); err != nil {
						t.Errorf("the call of auditor %d has failed: %v", i, err)
					}
					return nil
				}, nil
			}))
		}
		wakeAuditors := sync.OnceFunc(func() {
			for i, auditor := range auditors {
				calls.Add(1)
				check(auditor.Tell(context.Background(), fmt.Sprint("audit", i)))
				time.Sleep(time.Microsecond)
			}
			close(allAwake)
			calls.Wait()
		})
		s.extend(func(entity.Ctx, string) (string, error) {
			wakeAuditors()
			return "", nil
		})
		time.Sleep(time.Minute)
		before := s.db.transactions.Load()
		s.run("r", "a")
		equal(t, s.db.transactions.Load(), before+1)
		equal(t, fmt.Sprint(s.repeated()), "[]")
	})
}
