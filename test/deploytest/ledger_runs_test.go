//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A diary has the effects of steps.
type diary struct {
	mu      sync.Mutex
	effects []string
}

func (d *diary) note(effect string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.effects = append(d.effects, effect)
}

func (d *diary) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(slices.Sorted(slices.Values(d.effects)))
}

// A flow is a workflow on a node of its own.
type flow struct {
	*site
	*workflow.Runs[int, int]
	stop func()
}

func (s *site) flow(f func(workflow.Ctx) error, others ...entity.Joinable) flow {
	w, n := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) { return 0, f(w) }), s.node()
	ctx := must(entity.Join(s.Context(), n, fewShards, append(others, w)...))
	time.Sleep(30 * time.Second)
	return flow{s, w.From(ctx), func() { must(0, n.Leave(s.Context())) }}
}

func (f flow) run(id string) flow {
	must(0, f.Start(f.site.Context(), id, 0))
	time.Sleep(10 * time.Second)
	return f
}

func (f flow) want(id string, status workflow.Status, texts ...string) {
	f.Helper()
	run := must(f.Status(f.site.Context(), id))
	if run.Status != status {
		f.Errorf("run %s is %s with the error %q, want %s", id, run.Status, run.Error, status)
	}
	wantText(f.T, run.Error, texts...)
}

// chargesAs has a step with one of the names, and then waits.
func chargesAs(d *diary, names ...string) func(workflow.Ctx) error {
	return func(w workflow.Ctx) error {
		must(workflow.Step(w, w.Alias(names[0], names[1:]...), func(context.Context) (int, error) {
			d.note(w.ID())
			return 0, nil
		}))
		return workflow.Sleep(w, "wait", dueIn)
	}
}

func TestDivergedRunsResumeUnderCodeThatFitsThem(t *testing.T) {
	atSite(t, func(s *site) {
		d := new(diary)
		s.flow(chargesAs(d, "charge")).run("old").stop()
		renamed := s.flow(chargesAs(d, "capture")).run("new")
		time.Sleep(dueIn - 20*time.Second)
		renamed.want("old", workflow.Stalled, "diverged")
		renamed.stop()

		rolledBack := s.flow(chargesAs(d, "charge"))
		time.Sleep(2 * time.Minute)
		rolledBack.want("old", workflow.Succeeded)
		rolledBack.want("new", workflow.Stalled, "diverged")
		rolledBack.run("later").stop()

		both := s.flow(chargesAs(d, "capture", "charge"))
		time.Sleep(2 * dueIn)
		both.want("new", workflow.Succeeded)
		both.want("later", workflow.Succeeded)
		if d.String() != "[later new old]" {
			t.Errorf("the charges are %v, want one for each run", d)
		}
	})
}

func TestAnAliasKeepsTheKeyOfAStepThatARestartHasDropped(t *testing.T) {
	atSite(t, func(s *site) {
		var keys []string
		charges := func(failure error, names ...string) func(workflow.Ctx) error {
			return func(w workflow.Ctx) error {
				_, err := workflow.Step(w, w.Alias(names[0], names[1:]...), func(ctx context.Context) (int, error) {
					keys = append(keys, entity.TaskKey(ctx))
					return 0, failure
				}, entity.Attempts(1))
				return err
			}
		}
		s.flow(charges(errors.New("no answer"), "charge")).run("a").stop()
		renamed := s.flow(charges(nil, "capture", "charge"))
		must(renamed.Restart(s.Context(), "a"))
		time.Sleep(time.Minute)
		renamed.want("a", workflow.Succeeded)
		if len(keys) != 2 || keys[0] != keys[1] {
			t.Errorf("the keys of the attempts are %q, want the same one twice", keys)
		}
	})
}

func TestDivergedRunsResumeAfterACanaryHasEnded(t *testing.T) {
	atSite(t, func(s *site) {
		d := new(diary)
		stable := s.flow(chargesAs(d, "charge"))
		for i := range 12 {
			stable.run(fmt.Sprint(i))
		}
		canary := s.flow(chargesAs(d, "capture"))
		time.Sleep(2 * dueIn)
		stalled := 0
		for range stable.List(s.Context(), workflow.Stalled, 0) {
			stalled++
		}
		if stalled == 0 {
			t.Fatal("no run has reached the canary")
		}
		canary.stop()
		time.Sleep(2 * time.Minute)
		for i := range 12 {
			stable.want(fmt.Sprint(i), workflow.Succeeded)
		}
	})
}

func TestARunThatIsStalledInAnUndoIsNotResumed(t *testing.T) {
	atSite(t, func(s *site) {
		d := new(diary)
		saga := func(w workflow.Ctx) error {
			w.Undo("pay", func(w workflow.Ctx) error {
				_, err := workflow.Step(w, "refund", func(context.Context) (int, error) {
					d.note("refund")
					return 0, errors.New("the bank is down")
				}, entity.Attempts(1))
				return err
			})
			return errors.Join(step(w, "pay", nil), errors.New("sold out"))
		}
		s.flow(saga).run("a").stop()
		next := s.flow(saga)
		time.Sleep(5 * time.Minute)
		next.want("a", workflow.Stalled, "the bank is down")
		if d.String() != "[refund]" {
			t.Errorf("the effects are %v, want one attempt", d)
		}
	})
}

// quoting has a method that returns its state, and an unchanged workflow that calls it.
func quoting[S any](s *site, state S, options ...entity.Option) flow {
	shops := entity.Stored[S]("shop", options...)
	get := entity.Method(shops, "get", func(s *S, _ entity.Ctx, _ int) (S, error) {
		*s = state
		return state, nil
	})
	return s.flow(func(w workflow.Ctx) error {
		must(workflow.Call(w, "get", get, "a", 0))
		return workflow.Sleep(w, "wait", dueIn)
	}, shops)
}

func TestARemovedAndAnAddedFieldOfACalledStateStallNoRun(t *testing.T) {
	type noted struct {
		Cents int
		Note  string
	}
	atSite(t, func(s *site) {
		quoting(s, noted{1, "fragile"}).run("a").stop()
		quoting(s, onlyCents{1}, entity.Removed("Note")).stop()
		last := quoting(s, withFee{1, 2})
		time.Sleep(2 * dueIn)
		last.want("a", workflow.Succeeded)
	})
}

// Release 0.13.0 admitted a build with a renamed field of a result, and stalled each run that had stored it.
func TestAResultThatWasRenamedBeforeTheLedgerIsNotReadAsZero(t *testing.T) {
	for name, deploy := range map[string][2]func(*site) flow{
		"call":  {func(s *site) flow { return quoting(s, withTip{1, 10}) }, func(s *site) flow { return quoting(s, withFee{}) }},
		"child": {func(s *site) flow { return delegating(s, withTip{1, 10}) }, func(s *site) flow { return delegating(s, withFee{}) }},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				deploy[0](s).run("a").stop()
				s.forgetBuilds()
				upgraded := deploy[1](s)
				time.Sleep(2 * dueIn)
				upgraded.want("a", workflow.Stalled, "Tip", "renamed")
			})
		})
	}
}

// delegating has a child that returns a value.
func delegating[R any](s *site, result R) flow {
	quote := workflow.New("quote", func(workflow.Ctx, int) (R, error) { return result, nil })
	return s.flow(func(w workflow.Ctx) error {
		must(workflow.Child(w, "quote", quote, "q", 0))
		return workflow.Sleep(w, "wait", dueIn)
	}, quote)
}

func TestAHiddenFieldOfAStepsResultOrASignalIsRefused(t *testing.T) {
	type login struct {
		Token string `json:"-"`
	}
	atSite(t, func(s *site) {
		d := new(diary)
		f := s.flow(func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "log in", func(context.Context) (login, error) {
				d.note("login")
				return login{"secret"}, nil
			})
			return err
		}).run("a")
		f.want("a", workflow.Stalled, "login.Token", `cbor:"FieldName"`)
		wantText(t, workflow.NewSignal[login]("login").Send(s.Context(), f.Runs, "a", login{"secret"}), "login.Token")
		if d.String() != "[]" {
			t.Errorf("the step has run: %v", d)
		}
	})
}

// approving has a workflow that takes a signal only later, and leaves one untaken.
func approving[V any](name string, value V) program {
	signal := workflow.NewSignal[V]("approval")
	w := workflow.New(name, func(w workflow.Ctx, _ int) (int, error) {
		must(0, workflow.Sleep(w, "wait", day))
		_, err := signal.Wait(w, "approval", entity.Forever)
		return 0, err
	})
	return func(n *app.Node) (func(context.Context), error) {
		runs, err := w.Join(n.Node)
		return func(ctx context.Context) { must(0, signal.SendOrStart(ctx, runs, "a", 0, value)) }, err
	}
}

var approvals sync.Once // a program cannot forget a signal, so the test works only once in a process

func TestAnUntakenSignalMustFitTheTypeThatItsRunMayTake(t *testing.T) {
	approvals.Do(func() {
		atSite(t, func(s *site) {
			refunds := approving("refund", withTip{1, 10})
			both := together(refunds, approving("leave", "granted"))
			s.start(both)
			wantFinding(s.T, s.config(), both, "")
			renamed := together(approving("refund", withFee{}), approving("leave", "granted"))
			wantFinding(s.T, s.config(), renamed, `workflow.refund: 1 of its open runs.*\n.*untaken signal "approval".*Tip.*withFee`)
		})
	})
}

// A stock is an entity that counts its reservations.
var (
	stocks  = entity.Stored[int]("stock")
	reserve = entity.Method(stocks, "reserve", func(n *int, _ entity.Ctx, refuses bool) (int, error) {
		if refuses {
			return 0, fmt.Errorf("not now: %w", entity.ErrTemporary)
		}
		return raised(n), nil
	})
	reserved = entity.View(stocks, "reserved", func(n *int, _ int) (int, error) { return *n, nil })
)

func TestAMethodNeedsAnotherKeyForEachCallToOneEntity(t *testing.T) {
	atSite(t, func(s *site) {
		orders := entity.Stored[int]("cart")
		order := entity.Method(orders, "order", func(n *int, c entity.Ctx, suffixes string) (int, error) {
			for i, line := range []string{"lamp", "desk", "lamp"} {
				keyed := entity.WithKey(c, c.Key("reserve"+suffixes[i:i+1]))
				_, _ = reserve(keyed, stocks.On(c), c.ID()+line, true) // a failed call may be repeated
				_, _ = reserve(keyed, stocks.On(c), c.ID()+line, false)
			}
			return raised(n), nil
		})
		ctx := must(entity.Join(s.Context(), s.node(), fewShards, orders, stocks))
		time.Sleep(time.Minute)
		if _, err := order(entity.WithKey(ctx, "1"), orders.From(ctx), "a", "xxx"); !errors.Is(err, entity.ErrKeyRequired) {
			t.Errorf("an order with one key gives %v, want ErrKeyRequired", err)
		}
		must(order(entity.WithKey(ctx, "2"), orders.From(ctx), "b", "xxy"))
		if got := must(reserved(ctx, stocks.From(ctx), "blamp", 0)); got != 2 {
			t.Errorf("%d lamps are reserved, want 2", got)
		}
	})
}

// attemptKeys has the contexts with which a step or a task makes two calls, and the reservations that it must achieve.
var attemptKeys = map[string]struct {
	of   func(ctx context.Context, call int) context.Context
	want int
}{
	"no key":  {func(ctx context.Context, _ int) context.Context { return ctx }, 0},
	"one key": {func(ctx context.Context, _ int) context.Context { return entity.WithKey(ctx, entity.TaskKey(ctx)) }, 1},
	"two keys": {func(ctx context.Context, i int) context.Context {
		return entity.WithKey(ctx, fmt.Sprint(entity.TaskKey(ctx), i))
	}, 2},
	"repeatable": {func(ctx context.Context, _ int) context.Context { return entity.Repeatable(ctx) }, 2},
}

func TestAStepOrATaskNeedsAKeyForEachCall(t *testing.T) {
	for name, keys := range attemptKeys {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				d := new(diary)
				twice := func(ctx context.Context, id string) (int, error) {
					d.note(id)
					for i := range 2 {
						_, _ = reserve(keys.of(ctx, i), stocks.From(ctx), id, false)
					}
					return 0, ctx.Err() // it ignores the errors of the calls
				}
				task, starters := entity.NewTask[string, int]("reserve"), entity.Stored[string]("starter")
				done := entity.Method(starters, "done", func(outcome *string, _ entity.Ctx, r entity.Result[int]) (int, error) {
					*outcome = fmt.Sprint(r.Err)
					d.note("the task has ended: " + fmt.Sprint(strings.Contains(*outcome, string(entity.ErrKeyRequired))))
					return 0, nil
				})
				begin := entity.Method(starters, "begin", func(_ *string, c entity.Ctx, _ int) (entity.TaskID, error) {
					return entity.Start(c, task, "task", done), nil
				})
				f := s.flow(func(w workflow.Ctx) error {
					must(workflow.Call(w, "begin", begin, "a", 0))
					_, err := workflow.Step(w, "reserve", func(ctx context.Context) (int, error) { return twice(ctx, "step") })
					return err
				}, stocks, starters, task.Using(twice)).run("a")
				time.Sleep(10 * time.Minute)

				if isRefused := keys.want < 2; isRefused {
					f.want("a", workflow.Stalled, string(entity.ErrKeyRequired))
				} else {
					f.want("a", workflow.Succeeded)
				}
				if want := fmt.Sprintf("[step task the task has ended: %v]", keys.want < 2); d.String() != want {
					t.Errorf("the effects are %v, want %s", d, want)
				}
				ctx := must(entity.Join(s.Context(), s.node(), fewShards, stocks))
				time.Sleep(time.Minute)
				for _, id := range []string{"step", "task"} {
					if got := must(reserved(ctx, stocks.From(ctx), id, 0)); got != keys.want {
						t.Errorf("the %s has reserved %d, want %d", id, got, keys.want)
					}
				}
			})
		})
	}
}

func TestAStepNeedsAKeyForEachSend(t *testing.T) {
	sends := map[string]func(context.Context) error{
		"Tell":        func(ctx context.Context) error { return reserve.Tell(ctx, stocks.From(ctx), "a", false) },
		"SendDurable": func(ctx context.Context) error { return reserve.SendDurable(ctx, stocks.From(ctx), "a", false) },
		"SendAt":      func(ctx context.Context) error { return reserve.SendAt(ctx, stocks.From(ctx), "a", time.Now(), false) },
	}
	for name, send := range sends {
		for key, want := range map[string]int{"": 0, "key": 1} {
			t.Run(name+" "+key, func(t *testing.T) {
				atSite(t, func(s *site) {
					f := s.flow(func(w workflow.Ctx) error {
						_, err := workflow.Step(w, "reserve", func(ctx context.Context) (int, error) {
							_ = send(entity.WithKey(ctx, key)) // the step ignores a refusal
							if entity.TaskAttempt(ctx) == 1 {
								return 0, errors.New("the rest of the step has failed")
							}
							return 0, nil
						})
						return err
					}, stocks).run("a")
					if key == "" {
						f.want("a", workflow.Stalled, string(entity.ErrKeyRequired))
					} else {
						f.want("a", workflow.Succeeded)
					}
					ctx := must(entity.Join(s.Context(), s.node(), fewShards, stocks))
					time.Sleep(time.Minute)
					if got := must(reserved(ctx, stocks.From(ctx), "a", 0)); got != want {
						t.Errorf("the step has reserved %d, want %d", got, want)
					}
				})
			})
		}
	}
}

func TestEachItemOfASweepHasItsOwnTaskKey(t *testing.T) {
	atSite(t, func(s *site) {
		var sent sync.Map
		hundred := func(_ context.Context, after int) iter.Seq2[int, error] {
			return func(yield func(int, error) bool) {
				for i := after + 1; i <= 100; i++ {
					if !yield(i, nil) {
						return
					}
				}
			}
		}
		s.flow(func(w workflow.Ctx) error {
			_, err := workflow.Sweep(w, "mail", hundred, 10, func(ctx context.Context, _ int) error {
				sent.Store(entity.TaskKey(ctx), nil)
				return nil
			})
			return err
		}).run("a").want("a", workflow.Succeeded)
		mails := 0
		for range sent.Range {
			mails++
		}
		if mails != 100 {
			t.Errorf("the provider has sent %d mails, want 100", mails)
		}
	})
}
