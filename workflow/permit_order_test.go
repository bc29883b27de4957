//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// spend is a step that takes d, or ends with its context.
func spend(w workflow.Ctx, name string, d time.Duration, options ...entity.Option) error {
	return writing(w, name, func(ctx context.Context) error { return pass(ctx, d) }, append(options, entity.Timeout(2*time.Hour))...)
}

func pass(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func forEach(w workflow.Ctx, items, atOnce int, f func(workflow.Ctx, int) error) error {
	indexes := make([]int, items)
	for i := range indexes {
		indexes[i] = i
	}
	_, err := workflow.Each(w, "each", indexes, atOnce, func(w workflow.Ctx, i int) (int, error) { return 0, f(w, i) })
	return err
}

func limitedSite(t *testing.T, nodes int, limit *entity.Limit, f function, options ...workflow.Option) *site {
	s := newSite(t, nodes, f, options...)
	s.extra.Store(new(func(n *troupe.Node) error { return limit.Join(n) }))
	for i := range nodes {
		check(limit.Join(s.Node(i)))
	}
	return s
}

func (s *site) crashEach() {
	for i := range s.Size() {
		s.Kill(i)
		check(s.Restart(i))
	}
}

// A mailer records which mails have begun, and which were sent.
type mailer struct {
	mu          sync.Mutex
	begun, sent map[int]bool
}

func (m *mailer) note(in map[int]bool, mail int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	in[mail] = true
}

func (m *mailer) counts() (begun, sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.begun), len(m.sent)
}

func (m *mailer) flow(limit *entity.Limit, atOnce int, takes time.Duration) function {
	m.begun, m.sent = map[int]bool{}, map[int]bool{}
	return func(w workflow.Ctx) (string, error) {
		return "", forEach(w, 200, atOnce, func(w workflow.Ctx, mail int) error {
			return writing(w, "send", func(ctx context.Context) error {
				m.note(m.begun, mail)
				err := pass(ctx, takes)
				if err == nil {
					m.note(m.sent, mail)
				}
				return err
			}, limit.For("a"))
		})
	}
}

func TestACancellationAfterAnInterruptionEndsTheStepsWithoutAPermit(t *testing.T) {
	total, rate := entity.NewLimit("mail", entity.Total(2)), entity.NewLimit("mail", entity.Rate(1, 5*time.Second))
	restart := func(s *site) {
		check(s.App(0).Terminate(s.t.Context(), "a", ""))
		ok(s.App(0).Restart(s.t.Context(), "a"))
	}
	for name, c := range map[string]struct {
		nodes, atOnce int
		limit         *entity.Limit
		interrupt     func(*site)
	}{
		"deployment":              {1, 200, total, (*site).redeploy},
		"deployment, three nodes": {3, 200, total, (*site).redeploy},
		"crash":                   {1, 200, total, (*site).crashEach},
		"crash, three nodes":      {3, 200, total, (*site).crashEach},
		"crash, a rate":           {1, 200, rate, (*site).crashEach},
		"crash, fewer branches":   {1, 20, total, (*site).crashEach},
		"terminated and resumed":  {1, 200, total, restart},
	} {
		bubble(t, name, func(t *testing.T) {
			var m mailer
			s := limitedSite(t, c.nodes, c.limit, m.flow(c.limit, c.atOnce, 12*time.Second))
			s.start("a")
			time.Sleep(31 * time.Second)
			c.interrupt(s)
			check(s.App(0).Cancel(t.Context(), "a"))
			before, _ := m.counts()
			contains(t, s.result("a"), workflow.ErrCancelled.Error())
			if begun, sent := m.counts(); begun > before+2 || sent != begun {
				t.Errorf("%d mails had begun at the cancellation; %d have now, and %d were sent", before, begun, sent)
			}
		})
	}
	bubble(t, "after compactions, and without a cancellation", func(t *testing.T) {
		var m mailer
		s := limitedSite(t, 1, total, m.flow(total, 200, time.Second))
		s.start("a")
		for range 3 {
			time.Sleep(20500 * time.Millisecond)
			s.crashEach()
		}
		equal(t, s.result("a"), "<nil>")
		equal(t, fmt.Sprint(m.counts()), "200 200")
	})
}

// A step without a limit that runs beside the waiting ones still finishes.
func TestACancellationAfterACrashFinishesTheStepsThatHadBegun(t *testing.T) {
	for _, wakes := range []int{0, 400} { // the latter compact the log
		bubble(t, fmt.Sprint(wakes), func(t *testing.T) {
			limit := entity.NewLimit("api", entity.Total(1))
			var finished [4]atomic.Bool
			s := limitedSite(t, 1, limit, func(w workflow.Ctx) (string, error) {
				if w.ID() == "holder" {
					return "", spend(w, "hold", 2*time.Minute, limit.For("a"))
				}
				return "", forEach(w, 4, 4, func(w workflow.Ctx, i int) error {
					var options []entity.Option
					if i >= 2 {
						options = append(options, limit.For("a"))
					}
					err := workflow.Sleep(w, "delay", []time.Duration{0, 50 * time.Second, time.Second, time.Second}[i])
					if err == nil {
						err = spend(w, "work", []time.Duration{5 * time.Second, time.Minute, 0, 0}[i]+time.Duration(400-wakes)*time.Second/4, options...)
					}
					finished[i].Store(err == nil)
					return err
				})
			})
			s.start("holder")
			time.Sleep(time.Second)
			s.start("a")
			for range wakes {
				check(s.App(0).Wake(t.Context(), "a"))
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(55*time.Second - time.Duration(wakes)*100*time.Millisecond)
			s.extra.Store(nil) // the crash frees the permit, which the run must not get before it is cancelled
			s.crashEach()
			check(s.App(0).Cancel(t.Context(), "a"))
			check(limit.Join(s.Node(0)))
			contains(t, s.result("a"), workflow.ErrCancelled.Error())
			equal(t, fmt.Sprint(finished[0].Load(), finished[1].Load(), finished[2].Load(), finished[3].Load()), "true true false false")
		})
	}
}

func TestOlderRunsFinishFirst(t *testing.T) {
	for name, c := range map[string]struct {
		nodes   int
		option  entity.LimitOption
		between time.Duration // two steps
	}{
		"total":       {1, entity.Total(2), 0},
		"three nodes": {3, entity.PerKey(2), 0},
		"rate":        {1, entity.Rate(1, 5*time.Second), 0},
		"with sleeps": {1, entity.Total(2), 2 * time.Second},
	} {
		bubble(t, name, func(t *testing.T) {
			limit := entity.NewLimit("api", c.option)
			s := limitedSite(t, c.nodes, limit, func(w workflow.Ctx) (_ string, err error) {
				for i := 0; i < 3 && err == nil; i++ {
					if i > 0 && c.between > 0 {
						_ = workflow.Sleep(w, fmt.Sprint("sleep", i), c.between) // the step has the same error
					}
					err = spend(w, fmt.Sprint(i), 10*time.Second, limit.For("a"))
				}
				return "", err
			}, workflow.Deadline(10*time.Minute))
			succeeded := 0
			for i := range 100 {
				s.start(fmt.Sprint(i))
			}
			for i := range 100 {
				if s.result(fmt.Sprint(i)) == "<nil>" {
					succeeded++
				}
			}
			if succeeded < 37 {
				t.Errorf("%d runs have succeeded, and the permits suffice for 40", succeeded)
			}
		})
	}
}

func TestShortStepsOfOneRunKeepTheirShare(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := entity.NewLimit("api", entity.Total(4))
		check(limit.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			if w.ID() == "a" {
				return "", forEach(w, 100, 100, func(w workflow.Ctx, _ int) error { return spend(w, "long", 8*time.Minute, limit.For("a")) })
			}
			return "", forEach(w, 60, 1, func(w workflow.Ctx, _ int) error { return spend(w, "short", time.Second, limit.For("b")) })
		})
		check(l.Start(t.Context(), "b", none))
		time.Sleep(9 * time.Minute)
		equal(t, ok(l.Status(t.Context(), "b")).Status, workflow.Succeeded)
	})
}

func TestFailingStepsLeavePermitsToOtherRuns(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := entity.NewLimit("api", entity.Rate(1, time.Second))
		check(limit.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			bad := w.ID() == "a"
			return "", forEach(w, map[bool]int{true: 20, false: 2}[bad], 20, func(w workflow.Ctx, _ int) error {
				return writing(w, "call", func(ctx context.Context) error {
					if bad || entity.TaskAttempt(ctx) == 1 {
						return errors.New("busy")
					}
					return nil
				}, limit.For("a"), entity.Backoff(time.Second, time.Second))
			})
		})
		check(l.Start(t.Context(), "b", none))
		time.Sleep(30 * time.Second)
		equal(t, ok(l.Status(t.Context(), "b")).Status, workflow.Succeeded)
	})
}

func TestARunWithoutASlotReturnsItsPermit(t *testing.T) {
	for _, blockerWaits := range []bool{false, true} { // for a permit of another key
		inLab(t, func(t *testing.T, l *lab) {
			release := l.occupy()
			l.start(func(w workflow.Ctx) (string, error) {
				switch {
				case w.ID() != "blocker":
					return "", l.limited(w, "work")
				case blockerWaits:
					return "", forEach(w, 2, 2, func(w workflow.Ctx, _ int) error { return spend(w, "block", 5*time.Minute, single.For("x")) })
				}
				return "", spend(w, "block", 10*time.Minute)
			}, workflow.Parallel(1))
			for i := range 20 {
				check(l.Start(t.Context(), fmt.Sprint(i), none))
			}
			time.Sleep(5 * time.Second)
			check(l.Start(t.Context(), "blocker", none))
			others := ok(workflow.New("other", func(w workflow.Ctx, _ int) (int, error) { return 0, l.limited(w, "other") }).In(l.sandbox))
			check(others.Start(t.Context(), "a", 0))
			time.Sleep(time.Second)
			release()
			time.Sleep(5 * time.Second)
			equal(t, ok(others.Status(t.Context(), "a")).Status, workflow.Succeeded)
			time.Sleep(11 * time.Minute)
			equal(t, l.Stats().Succeeded, 22)
		})
	}
}

func TestAWaitingRunNeedsNoSlotToAct(t *testing.T) {
	cancel := func(ctx context.Context, l *lab) error { return l.Cancel(ctx, "a") }
	later := func(ctx context.Context, _ *lab) error { return pass(ctx, 10*time.Minute) }
	racing := func(l *lab, w workflow.Ctx) error {
		work := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, l.limited(w, "work") })
		branches := []*workflow.Future[int]{work, waitIn(w, ping, "ping"), sleepIn(w, "sleep", 10*time.Minute)}
		_, err := branches[workflow.Race(w, "race", branches[0], branches[1], branches[2])].Get(w)
		return err
	}
	for name, c := range map[string]struct {
		flow          func(*lab, workflow.Ctx) error
		act           func(context.Context, *lab) error
		before, after workflow.Status // the slot is free
		effects       string
	}{
		"cancelled": {racing, cancel, workflow.Cancelled, workflow.Cancelled, ""},
		"signalled": {racing, func(ctx context.Context, l *lab) error { return ping.Send(ctx, l, "a", 1) }, workflow.Succeeded, workflow.Succeeded, ""},
		"timer":     {racing, later, workflow.Succeeded, workflow.Succeeded, ""},
		"deadline": {func(l *lab, w workflow.Ctx) error { return l.limited(w, "work") }, func(ctx context.Context, l *lab) error {
			return errors.Join(later(ctx, l), later(ctx, l))
		}, workflow.Failed, workflow.Failed, ""},
		"asleep": {func(_ *lab, w workflow.Ctx) error { return workflow.Sleep(w, "sleep", time.Hour) }, cancel, workflow.Cancelled, workflow.Cancelled, ""},
		"queued for a slot": {func(l *lab, w workflow.Ctx) error {
			return errors.Join(workflow.Sleep(w, "sleep", 90*time.Second), l.limited(w, "work"))
		}, cancel, workflow.Cancelled, workflow.Cancelled, ""},
		"a compensation needs a slot": {func(l *lab, w workflow.Ctx) error {
			l.undo(w, "undo")
			return l.limited(w, "work")
		}, cancel, workflow.Running, workflow.Cancelled, "undo"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				defer l.occupy()()
				l.start(func(w workflow.Ctx) (string, error) {
					if w.ID() == "blocker" {
						return "", spend(w, "block", 30*time.Minute)
					}
					return "", c.flow(l, w)
				}, workflow.Parallel(1), workflow.Deadline(20*time.Minute))
				check(l.Start(t.Context(), "blocker", none))
				time.Sleep(time.Minute)
				check(c.act(t.Context(), l))
				time.Sleep(time.Second)
				equal(t, ok(l.Status(t.Context(), "a")).Status, c.before)
				l.expect(c.before, "")
				time.Sleep(30 * time.Minute)
				l.expect(c.after, c.effects)
			})
		})
	}
}

func TestAChildHasItsParentsAge(t *testing.T) { testAgeOfDescendants(t, 0) }

func TestAGrandchildHasItsRootsAge(t *testing.T) { testAgeOfDescendants(t, 2) }

func testAgeOfDescendants(t *testing.T, between int) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := entity.NewLimit("api", entity.Total(2))
		check(limit.In(l.sandbox))
		child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			return 0, writing(w, "step", func(context.Context) error { time.Sleep(10 * time.Second); return nil }, limit.For(""))
		})
		for i := range between {
			inner := child
			child, _ = l.child(fmt.Sprint("between", i), func(w workflow.Ctx, _ int) (int, error) { return workflow.Child(w, "inner", inner, w.ID(), 0) })
		}
		l.deploy(func(w workflow.Ctx) (_ string, err error) {
			for i := 0; i < 3 && err == nil; i++ {
				_, err = workflow.Child(w, fmt.Sprint(i), child, w.ChildID(fmt.Sprint(i)), 0)
			}
			return "", err
		}, workflow.Deadline(10*time.Minute))
		for i := range 100 {
			check(l.Start(t.Context(), fmt.Sprint(i), none))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(15 * time.Minute)
		if succeeded := l.Stats().Succeeded; succeeded < 35 {
			t.Errorf("%d runs have succeeded, want about 40", succeeded)
		}
	})
}
