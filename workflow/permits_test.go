//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var single = entity.NewLimit("single", entity.PerKey(1))

func (l *lab) limited(w workflow.Ctx, name string) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.effects = append(l.effects, name)
		return 0, nil
	}, single.For("k"), entity.Attempts(1), entity.Timeout(time.Second))
	return err
}

// occupy has another workflow hold the permit until the result is called.
func (l *lab) occupy() (release func()) {
	held, release := context.WithCancel(l.t.Context())
	check(single.In(l.sandbox))
	holder := workflow.New("holder", func(w workflow.Ctx, _ int) (entity.None, error) {
		return workflow.Step(w, "hold", func(context.Context) (entity.None, error) { return <-held.Done(), nil }, single.For("k"), entity.Timeout(time.Hour))
	})
	check(ok(holder.In(l.sandbox)).Start(l.t.Context(), "a", 0))
	time.Sleep(time.Second)
	return release
}

func TestAParkedRunStaysUnderControl(t *testing.T) {
	for name, c := range map[string]struct {
		act             func(context.Context, *lab) error
		before, after   workflow.Status // the permit is free
		effects, finish string
	}{
		"granted":    {func(context.Context, *lab) error { return nil }, workflow.Running, workflow.Succeeded, "", "work winner-0"},
		"signalled":  {func(ctx context.Context, l *lab) error { return ping.Send(ctx, l, "a", 1) }, workflow.Succeeded, workflow.Succeeded, "winner-1", "winner-1"},
		"timer":      {func(context.Context, *lab) error { time.Sleep(10 * time.Minute); return nil }, workflow.Succeeded, workflow.Succeeded, "winner-2", "winner-2"},
		"cancelled":  {func(ctx context.Context, l *lab) error { return l.Cancel(ctx, "a") }, workflow.Running, workflow.Cancelled, "", "undo"},
		"terminated": {func(ctx context.Context, l *lab) error { return l.Terminate(ctx, "a", "") }, workflow.Terminated, workflow.Terminated, "", ""},
		"restarted": {func(ctx context.Context, l *lab) error {
			check(l.Terminate(ctx, "a", ""))
			_, err := l.Restart(ctx, "a")
			return err
		}, workflow.Running, workflow.Succeeded, "", "work winner-0"},
		"ID reused": {func(ctx context.Context, l *lab) error {
			return errors.Join(l.Delete(ctx, "a"), l.Start(ctx, "a", none))
		}, workflow.Running, workflow.Succeeded, "", "work winner-0"},
		"limit raised": {func(_ context.Context, l *lab) error {
			return entity.NewLimit("single", entity.PerKey(2)).In(l.sandbox)
		}, workflow.Succeeded, workflow.Succeeded, "work winner-0", "work winner-0"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				release := l.occupy()
				l.start(func(w workflow.Ctx) (string, error) {
					if w.ID() == "other" {
						return "ran", nil
					}
					w.OnFailure("on work", func(w workflow.Ctx) error { return l.limited(w, "undo") })
					work := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, l.limited(w, "work") })
					winner := workflow.Race(w, "race", work, waitIn(w, ping, "ping"), sleepIn(w, "sleep", 10*time.Minute))
					return "", l.do(w, fmt.Sprint("winner-", winner))
				}, workflow.Parallel(1))
				contains(t, l.expect(workflow.Running, "").Pending, `step "work" (limit single)`)
				contains(t, ok(l.Inspect(t.Context(), "a")).Steps, `step "work" (limit single)`)
				check(l.Start(t.Context(), "other", none))
				equal(t, ok(l.Result(t.Context(), "other")), "ran")
				check(c.act(t.Context(), l))
				l.expect(c.before, c.effects)
				release()
				l.expect(c.after, c.finish)
			})
		})
	}
}

// The log is compacted, and the function cached, while the run is parked.
func TestAParkedRunStaysSmallWhenItIsWokenOften(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		release := l.occupy()
		l.start(func(w workflow.Ctx) (string, error) { return "", l.limited(w, "work") })
		for range 500 {
			check(l.Wake(t.Context(), "a"))
			time.Sleep(100 * time.Millisecond)
		}
		if size := len(ok(l.Export(t.Context(), "a"))); size > 50_000 {
			t.Errorf("the history has %d bytes", size)
		}
		release()
		l.expect(workflow.Succeeded, "work")
	})
}

func TestLimitedStepsUnderFaults(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		limit := entity.NewLimit("api", entity.PerKey(3))
		var running, full, calls atomic.Int32
		call := func(ctx context.Context) (int, error) {
			at := running.Add(1)
			defer running.Add(-1)
			calls.Add(1)
			if at == 3 {
				full.Add(1)
			} else if at > 3 {
				t.Errorf("%d steps run at once", at)
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
			if entity.TaskAttempt(ctx) == 1 {
				return 0, errors.New("busy")
			}
			return 1, ctx.Err()
		}
		s := newSite(t, 3, func(w workflow.Ctx) (string, error) {
			results, err := workflow.Each(w, "calls", make([]int, 4), 2, func(w workflow.Ctx, _ int) (int, error) {
				return workflow.Step(w, "call", call, limit.For("tenant"))
			})
			return fmt.Sprint(results), err
		})
		for i := range 20 {
			s.start(fmt.Sprint(i))
		}
		time.Sleep(5 * time.Second)
		contains(t, s.why(), "the limit is not joined on this node")
		equal(t, calls.Load(), 0)
		s.extra.Store(new(func(n *troupe.Node) error { return limit.Join(n) }))
		s.redeploy()
		for i := range 3 {
			time.Sleep(7 * time.Second)
			s.Kill(i)
			check(s.Restart(i))
		}
		for i := range 20 {
			equal(t, s.result(fmt.Sprint(i)), "[1 1 1 1]<nil>")
		}
		equal(t, full.Load() > 0, true)
	})
}

func TestABacklogOfRunsDoesNotDelayAnotherKey(t *testing.T) {
	for _, option := range []entity.LimitOption{entity.PerKey(1), entity.PerKey(5), entity.Total(2)} {
		inLab(t, func(t *testing.T, l *lab) {
			limit := entity.NewLimit("api", option)
			check(limit.In(l.sandbox))
			l.deploy(func(w workflow.Ctx) (string, error) {
				return "", writing(w, "work", func(context.Context) error {
					time.Sleep(time.Second)
					return nil
				}, limit.For(w.ID()[:1]))
			}, workflow.Parallel(2))
			for i := range 100 {
				check(l.Start(t.Context(), fmt.Sprint("a", i), none))
			}
			began := time.Now()
			check(l.Start(t.Context(), "b", none))
			ok(l.Result(t.Context(), "b"))
			if took := time.Since(began); took > 3500*time.Millisecond {
				t.Errorf("a step of 1 s has ended after %v", took)
			}
			time.Sleep(3 * time.Minute)
			equal(t, l.Stats().Succeeded, 101)
		})
	}
}

func TestADeadlineEndsTheWaitForAPermitAfterARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		release := l.occupy()
		l.start(func(w workflow.Ctx) (string, error) { return "", l.limited(w, "work") }, workflow.Deadline(time.Second))
		l.expect(workflow.Failed, "")
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Failed, "")
		release()
		l.expect(workflow.Failed, "")
	})
}

func TestARunWithAPermitDoesNotWaitBehindABacklog(t *testing.T) {
	limited := func(w workflow.Ctx) error {
		return writing(w, "work", func(context.Context) error { return nil }, single.For("k"))
	}
	flow := func(w workflow.Ctx) (string, error) {
		if w.ID() == "a" {
			return "limited", limited(w)
		}
		return "", pause(w, "unlimited", time.Second)
	}
	other := workflow.New("other", func(w workflow.Ctx, _ int) (int, error) { return 0, limited(w) })
	expectPermit := func(t *testing.T, others *workflow.Runs[int, int], id string) {
		began := time.Now()
		check(others.Start(t.Context(), id, 0))
		ok(others.Result(t.Context(), id))
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("another workflow has waited %v for a permit that nothing used", took)
		}
	}
	bubble(t, "granted while it parks", func(t *testing.T) {
		s := newSite(t, 1, flow, workflow.Parallel(1))
		check(single.Join(s.Node(0)))
		others := ok(other.Join(s.Node(0), few))
		s.start("a") // the node registers with the limit
		s.result("a")
		check(s.App(0).Delete(t.Context(), "a"))
		s.start("first")
		s.start("a")
		for i := range 100 {
			s.start(fmt.Sprint(i))
		}
		s.db.delay.Store(int64(5 * time.Millisecond))
		time.Sleep(2 * time.Second)
		expectPermit(t, others, "b")
		s.db.delay.Store(0)
	})
	t.Run("granted after a signal", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			release := l.occupy()
			l.start(flow, workflow.Parallel(1))
			for i := range 100 {
				check(l.Start(t.Context(), fmt.Sprint(i), none))
			}
			check(ping.Send(t.Context(), l, "a", 1))
			release()
			expectPermit(t, ok(other.In(l.sandbox)), "b")
		})
	})
}
