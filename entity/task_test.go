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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type purchase struct {
	Payment entity.TaskID
	Results []string
}

// A shop is an entity that starts one kind of task, whose work a test supplies.
type shop struct {
	*troupetest.Cluster[*entity.Client[purchase]]
	t       *testing.T
	db      *store.Memory
	typ     *entity.Type[purchase]
	charge  *entity.Task[string, string]
	pay     entity.Op[purchase, string, entity.TaskID]
	paid    entity.Op[purchase, entity.Result[string], entity.None]
	cancel  entity.Op[purchase, entity.None, entity.None]
	erase   entity.Op[purchase, entity.None, entity.None]
	results entity.ViewOp[purchase, entity.None, []string]
	refuse  atomic.Bool // paid fails
	lastErr atomic.Pointer[error]
}

func newShop(t *testing.T, options ...entity.Option) *shop {
	s := &shop{t: t, db: store.NewMemory(), typ: entity.Stored[purchase]("purchase"), charge: entity.NewTask[string, string]("charge", options...)}
	s.paid = entity.Method(s.typ, "paid", func(p *purchase, _ entity.Ctx, r entity.Result[string]) (entity.None, error) {
		if s.refuse.Load() {
			return entity.None{}, ErrFunds
		}
		if s.lastErr.Store(&r.Err); r.Err != nil {
			r.Value = "error: " + r.Err.Error()
		}
		p.Results = append(p.Results, r.Value)
		return entity.None{}, nil
	})
	s.pay = entity.Method(s.typ, "pay", func(p *purchase, c entity.Ctx, card string) (entity.TaskID, error) {
		if p.Payment = entity.Start(c, s.charge, card, s.paid); card == "invalid" {
			return "", ErrFunds
		}
		return p.Payment, nil
	})
	s.cancel = entity.Method(s.typ, "cancel", func(p *purchase, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.CancelTask(p.Payment)
		return entity.None{}, nil
	})
	s.erase = entity.Method(s.typ, "erase", func(_ *purchase, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.Delete()
		return entity.None{}, nil
	})
	s.results = entity.View(s.typ, "results", func(p *purchase, _ entity.None) ([]string, error) { return p.Results, nil })
	return s
}

type nodeWork func(ctx context.Context, n *troupe.Node, card string) (string, error)

func (s *shop) start(nodes int, sharding entity.Sharding, work nodeWork) {
	s.Cluster = troupetest.New(s.t, nodes, func(n *troupe.Node) (*entity.Client[purchase], error) {
		if err := s.charge.Join(n, func(ctx context.Context, card string) (string, error) { return work(ctx, n, card) }, sharding); err != nil {
			return nil, err
		}
		return s.typ.Join(n, entity.Sharding{Shards: 8})
	}, func(_ int, c *troupe.Config) { c.Store = s.db })
}

func (s *shop) client() *entity.Client[purchase] {
	for i := 0; ; i++ {
		if s.Running(i) {
			return s.App(i)
		}
	}
}

func (s *shop) order(id, card string) entity.TaskID {
	s.t.Helper()
	task, err := s.pay(s.t.Context(), s.client(), id, card)
	equal(s.t, err, nil)
	return task
}

func (s *shop) expect(id string, want ...string) {
	s.t.Helper()
	if got, err := s.results(s.t.Context(), s.client(), id, entity.None{}); err != nil || !slices.Equal(got, want) {
		s.t.Errorf("results of %s = %q, %v; want %q", id, got, err, want)
	}
}

// expectNoRows checks that no message, marker or open task is left.
func (s *shop) expectNoRows() {
	s.t.Helper()
	if left, err := s.db.Messages(s.t.Context(), s.Node(0).Name(), driver.Position{}, 10); err != nil || len(left) > 0 {
		s.t.Errorf("stored messages: %+v, %v", left, err)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func waitsOf(n *troupe.Node, kind troupe.WaitKind) (text string) {
	for _, w := range n.Why().Waits {
		if w.What == kind {
			text += w.Why + "\n"
		}
	}
	return text
}

func bothAuthorities(t *testing.T, f func(*testing.T, entity.Sharding)) {
	bubble(t, "coordinator", func(t *testing.T) { f(t, entity.Sharding{Shards: 8}) })
	bubble(t, "ring", func(t *testing.T) { f(t, entity.Sharding{Shards: 8, Ring: &shard.Ring{}}) })
}

func TestTaskRunsBesideItsEntity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		var keys []string
		s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, card string) (string, error) {
			keys = append(keys, entity.TaskKey(ctx))
			return card + " charged", sleep(ctx, 5*time.Minute)
		})
		_, err := s.pay(t.Context(), s.App(0), "a", "invalid")
		equal(t, err, error(ErrFunds))
		task := s.order("a", "visa")
		time.Sleep(4 * time.Minute)
		began := time.Now()
		s.expect("a")
		equal(t, time.Since(began) < time.Second, true)
		contains(t, waitsOf(s.Node(0), entity.WaitRunning), `1 tasks "charge" are running`, string(task), "purchase/a")
		time.Sleep(time.Minute + time.Second)
		s.expect("a", "visa charged")
		equal(t, fmt.Sprint(keys), "["+string(task)+"]")
		equal(t, waitsOf(s.Node(0), entity.WaitRunning), "")
		s.expectNoRows()
	})
}

func TestTaskOutlastsAnOutage(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		s, back := newShop(t), time.Now().Add(70*time.Minute)
		s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
			if time.Now().Before(back) {
				return "", errors.New("503\nfrom the bank")
			}
			return "ok", nil
		})
		s.order("a", "visa")
		time.Sleep(time.Hour)
		contains(t, waitsOf(s.Node(0), entity.WaitTask), `tasks "charge" are failing (1 now)`, "503 from the bank")
		time.Sleep(12 * time.Minute)
		s.expect("a", "ok")
		equal(t, waitsOf(s.Node(0), entity.WaitTask), "")
	})
}

func TestEveryFailureGivesOneResult(t *testing.T) {
	tier.Need(t, tier.Full)
	var typedNil *pointerError
	for name, c := range map[string]struct {
		work  func(context.Context) (string, error)
		runs  int32
		text  string
		is    error
		extra []entity.Option
	}{
		"last attempt": {work: func(context.Context) (string, error) { return "", errors.New("busy") }, runs: 3, text: "after 3 attempts: busy"},
		"total time": {
			work: func(context.Context) (string, error) { return "", errors.New("busy") }, runs: 2, text: "after 2 attempts",
			extra: []entity.Option{entity.RetryFor(time.Second), entity.Backoff(time.Minute, time.Minute)},
		},
		"constant":  {work: func(context.Context) (string, error) { return "", fmt.Errorf("bank: %w", ErrFunds) }, runs: 1, is: ErrFunds},
		"temporary": {work: func(context.Context) (string, error) { return "", errors.Join(ErrFunds, entity.ErrTemporary) }, runs: 3, is: ErrFunds},
		"permanent": {work: func(context.Context) (string, error) { return "", entity.Permanent(errors.New("402")) }, runs: 1, text: "402"},
		"panic":     {work: func(context.Context) (string, error) { panic("boom") }, runs: 1, text: "panicked: boom"},
		"goexit":    {work: func(context.Context) (string, error) { runtime.Goexit(); return "", nil }, runs: 1, text: "Goexit"},
		"nil error": {work: func(context.Context) (string, error) { return "", typedNil }, runs: 3, text: "unusable error"},
		"oversized": {work: func(context.Context) (string, error) { return strings.Repeat("x", 2<<20), nil }, runs: 1, is: persist.ErrTooLarge},
		"timeout":   {work: func(ctx context.Context) (string, error) { return "", sleep(ctx, time.Hour) }, runs: 3, is: context.DeadlineExceeded},
		"ignores its context": {
			work: func(context.Context) (string, error) { time.Sleep(20 * time.Second); return "late", nil }, runs: 3, text: "did not return",
		},
		"missing dependency": {work: func(ctx context.Context) (string, error) { return entity.Get[string](ctx), nil }, runs: 3, is: entity.ErrNotProvided},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newShop(t, append([]entity.Option{entity.Attempts(3), entity.Timeout(5 * time.Second)}, c.extra...)...)
			var runs atomic.Int32
			s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
				equal(t, entity.TaskAttempt(ctx), int(runs.Add(1)))
				return c.work(ctx)
			})
			s.order("a", "visa")
			time.Sleep(2 * time.Minute)
			got, _ := s.results(t.Context(), s.App(0), "a", entity.None{})
			if len(got) != 1 || !strings.HasPrefix(got[0], "error: ") || c.is != nil && !errors.Is(*s.lastErr.Load(), c.is) {
				t.Fatalf("results = %.200q, want one that is %v", got, c.is)
			}
			contains(t, got[0], c.text)
			equal(t, runs.Load(), c.runs)
			s.expectNoRows()
		})
	}
}

type pointerError struct{ text string }

func (e *pointerError) Error() string { return e.text }

func TestRollingRestartUsesNoAttempt(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			bothAuthorities(t, func(t *testing.T, sharding entity.Sharding) {
				s := newShop(t, entity.Attempts(1))
				s.start(nodes, sharding, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
					return fmt.Sprint(entity.TaskAttempt(ctx)), sleep(ctx, time.Minute)
				})
				for i := range 10 {
					s.order(fmt.Sprint(i), "visa")
				}
				for i := range 4 + 12/nodes/nodes { // on one node, more often than a task may lose its process
					time.Sleep(3 * time.Second)
					began := time.Now()
					equal(t, s.Leave(i%nodes), nil)
					equal(t, time.Since(began) < 12*time.Second, true)
					equal(t, s.Restart(i%nodes), nil)
				}
				time.Sleep(90 * time.Second)
				for i := range 10 {
					s.expect(fmt.Sprint(i), "1")
				}
				s.expectNoRows()
			})
		})
	}
}

func TestAddingANodeRestartsNoTask(t *testing.T) {
	tier.Need(t, tier.Full)
	bothAuthorities(t, func(t *testing.T, sharding entity.Sharding) {
		s := newShop(t)
		var runs, cancelled atomic.Int32
		var moved atomic.Bool
		s.start(2, sharding, func(ctx context.Context, n *troupe.Node, _ string) (string, error) {
			runs.Add(1)
			err := sleep(ctx, 5*time.Minute)
			if err != nil {
				cancelled.Add(1)
			}
			return "ok", err
		})
		equal(t, s.Leave(1), nil)
		for i := range 40 {
			s.order(fmt.Sprint(i), "visa")
		}
		time.Sleep(time.Second)
		equal(t, s.Restart(1), nil)
		time.Sleep(3 * time.Minute)
		for _, r := range shard.Regions(s.Node(1)) {
			moved.CompareAndSwap(false, r.TypeName() == "task.charge" && len(r.Hosted()) > 0)
		}
		equal(t, moved.Load(), true)
		for i := range 20 { // about half of these have moved away from their work
			_, err := s.cancel(t.Context(), s.App(0), fmt.Sprint(i), entity.None{})
			equal(t, err, nil)
		}
		time.Sleep(time.Second)
		equal(t, cancelled.Load(), 20)
		time.Sleep(3 * time.Minute)
		equal(t, runs.Load(), 40)
		for i := range 20 {
			s.expect(fmt.Sprint(i))
			s.expect(fmt.Sprint(20+i), "ok")
		}
		s.expectNoRows()
	})
}

func TestTaskResumesAfterAKill(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, fault := range []string{"kill", "partition", "kill all"} {
		t.Run(fault, func(t *testing.T) {
			bothAuthorities(t, func(t *testing.T, sharding entity.Sharding) {
				s := newShop(t, entity.Attempts(3))
				var mu sync.Mutex
				var attempts []int
				first := make(chan *troupe.Node, 1)
				s.start(3, sharding, func(ctx context.Context, n *troupe.Node, _ string) (string, error) {
					mu.Lock()
					attempts = append(attempts, entity.TaskAttempt(ctx))
					run := len(attempts)
					mu.Unlock()
					switch run {
					case 1, 2:
						return "", errors.New("busy")
					case 3:
						first <- n
						time.Sleep(80 * time.Second)
						return "stale", nil
					}
					return "resumed", sleep(ctx, 90*time.Second)
				})
				s.order("a", "visa")
				host := s.Index((<-first).ID())
				switch fault {
				case "kill":
					s.Kill(host)
				case "partition":
					s.Partition(host)
					time.Sleep(time.Minute)
					s.Heal()
				default:
					for i := range 3 {
						s.Kill(i)
					}
					for i := range 3 {
						equal(t, s.Restart(i), nil)
					}
				}
				time.Sleep(3 * time.Minute)
				mu.Lock()
				defer mu.Unlock()
				equal(t, fmt.Sprint(attempts), "[1 2 3 3]") // without any call
				if fault == "partition" {
					s.Kill(host)
				}
				s.expect("a", "resumed")
			})
		})
	}
}

func TestTaskThatKillsItsProcessEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newShop(t), make(chan struct{})
		s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
			began <- struct{}{}
			return "", sleep(ctx, time.Hour)
		})
		s.order("a", "visa")
		for range 10 {
			<-began
			s.Kill(0)
			equal(t, s.Restart(0), nil)
		}
		time.Sleep(2 * time.Minute)
		s.expect("a", "error: task charge: the process ended during each of the last 10 attempts")
	})
}

func TestCancelledAndOrphanedResultsAreDropped(t *testing.T) {
	for _, passivated := range []bool{false, true} {
		bubble(t, passivated, func(t *testing.T) {
			s := newShop(t)
			var runs atomic.Int32
			s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, card string) (string, error) {
				if runs.Add(1); card == "failing" {
					return "", errors.New("busy")
				}
				time.Sleep(5 * time.Minute)
				return "ok", nil
			})
			s.order("cancelled", "visa")
			s.order("deleted", "visa")
			s.order("failing", "failing")
			if time.Sleep(time.Second); passivated {
				time.Sleep(4 * time.Minute)
			}
			for _, id := range []string{"cancelled", "failing", "never started"} {
				_, err := s.cancel(t.Context(), s.App(0), id, entity.None{})
				equal(t, err, nil)
			}
			_, err := s.erase(t.Context(), s.App(0), "deleted", entity.None{})
			equal(t, err, nil)
			time.Sleep(time.Second)
			before := runs.Load()
			time.Sleep(10 * time.Minute)
			equal(t, runs.Load(), before)
			for _, id := range []string{"cancelled", "deleted", "failing"} {
				s.expect(id)
			}
			s.expectNoRows()
		})
	}
}

func TestFailedResultStaysRetryable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.start(1, entity.Sharding{}, func(context.Context, *troupe.Node, string) (string, error) { return "ok", nil })
		s.refuse.Store(true)
		s.order("a", "visa")
		time.Sleep(time.Minute)
		s.expect("a")
		contains(t, fmt.Sprint(inbox.Waits(s.Node(0))), `1 durable messages of type "purchase" could not be handled`)
		dead, err := deliver.DeadLetters(t.Context(), s.Node(0), 0, 10)
		equal(t, err, nil)
		s.refuse.Store(false)
		equal(t, deliver.Retry(t.Context(), s.Node(0), dead[0].ID), nil)
		time.Sleep(2 * time.Second)
		s.expect("a", "ok")
		s.expectNoRows()
	})
}

func TestParallelBoundsTasksWithoutGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, entity.Parallel(5), entity.Timeout(2*time.Second), entity.Attempts(1))
		var running, most atomic.Int32
		s.start(1, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, _ string) (string, error) {
			if n := running.Add(1); n > most.Load() {
				most.Store(n)
			}
			defer running.Add(-1)
			return "ok", sleep(ctx, time.Second)
		})
		const tasks = 600
		before := runtime.NumGoroutine()
		for range tasks {
			s.order("a", "visa")
		}
		time.Sleep(10*time.Second + time.Millisecond)
		if extra := runtime.NumGoroutine() - before; extra > tasks/4 {
			t.Errorf("%d more goroutines", extra)
		}
		time.Sleep(2 * time.Minute)
		equal(t, most.Load(), 5)
		s.expect("a", slices.Repeat([]string{"ok"}, tasks)...)
	})
}

func TestTaskRunsOnlyOnItsRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, joined := newShop(t), 0
		s.Cluster = troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[purchase], error) {
			joined++
			var work func(context.Context, string) (string, error)
			if contains(t, s.charge.Join(n, nil), "the function is nil"); joined == 2 {
				work = func(context.Context, string) (string, error) { return "ok", nil }
			}
			if err := s.charge.Join(n, work, entity.Sharding{Role: "bank"}); err != nil {
				return nil, err
			}
			return s.typ.Join(n)
		}, func(i int, c *troupe.Config) { c.Store, c.Roles = s.db, [][]string{nil, {"bank"}}[i] })
		for i := range 10 {
			s.order(fmt.Sprint(i), "visa")
		}
		time.Sleep(time.Second)
		for i := range 10 {
			s.expect(fmt.Sprint(i), "ok")
		}
	})
}

func TestTaskMisuseIsRefused(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	work := func(context.Context, string) (string, error) { return "", nil }
	for want, task := range map[string]*entity.Task[string, string]{
		"name":     entity.NewTask[string, string]("a:b"),
		"negative": entity.NewTask[string, string]("a", entity.Parallel(-1)),
		"Backoff":  entity.NewTask[string, string]("a", entity.Backoff(time.Hour, time.Second)),
		"options":  entity.NewTask[string, string]("a", entity.KeepEvents(1)),
	} {
		contains(t, fmt.Sprint(task.In(sandbox, work)), want)
	}
	contains(t, fmt.Sprint(entity.NewTask[chan int, string]("a").In(sandbox, func(context.Context, chan int) (string, error) { return "", nil })), "chan")
	_, err := entity.Stored[int]("a", entity.Timeout(time.Second)).In(sandbox)
	contains(t, fmt.Sprint(err), "are for tasks")

	s := newShop(t)
	purchases, _ := s.typ.In(sandbox)
	_, err = s.pay(t.Context(), purchases, "a", "visa")
	equal(t, errors.Is(err, entity.ErrNotJoined), true)
	equal(t, s.charge.In(sandbox, work), nil)
	_, err = s.pay(t.Context(), purchases, "a", strings.Repeat("x", entity.MaxTaskData))
	equal(t, errors.Is(err, persist.ErrTooLarge), true)

	absent := entity.Method(entity.Stored[int]("absent"), "get", func(*int, entity.Ctx, int) (string, error) { return "", nil })
	asker := entity.Stored[int]("asker")
	answered := entity.Method(asker, "answered", func(*int, entity.Ctx, entity.Result[string]) (int, error) { return 0, nil })
	ask := entity.Method(asker, "ask", func(_ *int, c entity.Ctx, _ int) (entity.TaskID, error) {
		return entity.Request(c, absent, "a", 0, answered), nil
	})
	_, err = ask(t.Context(), ok(asker.In(sandbox)), "a", 0)
	equal(t, errors.Is(err, entity.ErrNotJoined), true)

	volatile := entity.InMemory[int]("volatile")
	done := entity.Method(volatile, "done", func(*int, entity.Ctx, entity.Result[string]) (int, error) { return 0, nil })
	start := entity.Method(volatile, "start", func(_ *int, c entity.Ctx, _ int) (entity.TaskID, error) {
		return entity.Start(c, s.charge, "", done), nil
	})
	client, _ := volatile.In(sandbox)
	_, err = start(t.Context(), client, "a", 0)
	equal(t, errors.Is(err, entity.ErrNotDurable), true)
}

func TestTaskWithoutAStoreIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (error, error) {
			return newShop(t).charge.Join(n, func(context.Context, string) (string, error) { return "", nil }), nil
		})
		equal(t, errors.Is(c.App(0), deliver.ErrNoInbox), true)
		contains(t, c.App(0).Error(), `task "charge"`)
	})
}

func TestRequestReturnsEveryResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		stock := entity.Stored[int]("stock", entity.Attempts(2), entity.Codec(wire.JSON))
		take := entity.Method(stock, "take", func(taken *int, _ entity.Ctx, what string) (string, error) {
			switch *taken++; what {
			case "rejected":
				return "", ErrFunds
			case "temporary":
				return "", entity.ErrTemporary
			case "panic":
				panic("boom")
			case "huge":
				return strings.Repeat("x", entity.MaxTaskData), nil
			}
			return fmt.Sprint(*taken), nil
		})
		reserve := entity.Method(s.typ, "reserve", func(p *purchase, c entity.Ctx, what string) (entity.None, error) {
			if p.Payment = entity.Request(c, take, "sku", what, s.paid); what == "cancelled" {
				c.CancelTask(p.Payment)
			}
			return entity.None{}, nil
		})
		s.Cluster = troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[purchase], error) {
			if _, err := stock.Join(n); err != nil {
				return nil, err
			}
			return s.typ.Join(n)
		}, func(_ int, c *troupe.Config) { c.Store = s.db })
		for _, c := range []struct {
			what, want string
			is         error
		}{
			{"first", "1", nil},
			{"rejected", "error: " + ErrFunds.Error(), ErrFunds},
			{"temporary", "after 2 attempts", deliver.ErrDeadLetter},
			{"panic", "boom", deliver.ErrDeadLetter},
			{"huge", "too large", persist.ErrTooLarge},
			{"cancelled", "", nil},
			{"last", "3", nil},
		} {
			_, err := reserve(t.Context(), s.App(0), c.what, c.what)
			equal(t, err, nil)
			time.Sleep(8 * time.Second)
			if c.want == "" {
				s.expect(c.what)
			} else if got, _ := s.results(t.Context(), s.App(1), c.what, entity.None{}); len(got) != 1 || !strings.Contains(got[0], c.want) || !errors.Is(*s.lastErr.Load(), c.is) {
				t.Errorf("%s: results = %.200q, want one with %q", c.what, got, c.want)
			}
		}
		dead, _ := deliver.DeadLetters(t.Context(), s.Node(0), 0, 10)
		equal(t, len(dead), 0)
		s.expectNoRows()
	})
}

func TestATasksErrorChoosesItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		s, began := newShop(t), time.Now()
		attempts := make(chan time.Duration, 10)
		client, err := s.typ.In(sandbox)
		err = errors.Join(err, s.charge.In(sandbox, func(ctx context.Context, _ string) (string, error) {
			attempts <- time.Since(began)
			if entity.TaskAttempt(ctx) == 1 {
				return "", entity.RetryAfter(time.Hour, ErrFunds)
			}
			return "", fmt.Errorf("%w: %w", ErrFunds, errors.New("cause"))
		}))
		if err == nil {
			_, err = s.pay(t.Context(), client, "a", "card")
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		if first, second := <-attempts, <-attempts; first != 0 || second != time.Hour || len(attempts) > 0 {
			t.Errorf("attempts at %v and %v, and %d more", first, second, len(attempts))
		}
		if err := entity.NewTask[int, int]("task", entity.Interruptible()).In(sandbox, func(context.Context, int) (int, error) { return 0, nil }); err == nil {
			t.Error("a task has the option Interruptible")
		}
	})
}
