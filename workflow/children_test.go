package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

type childFlow = *workflow.Workflow[int, int]

func (l *lab) child(name string, f func(workflow.Ctx, int) (int, error), options ...workflow.Option) (childFlow, *workflow.Runs[int, int]) {
	flow := workflow.New(name, f, options...)
	return flow, ok(flow.In(l.sandbox))
}

// quoting returns a function that passes the current price to the child "c".
func quoting(price *atomic.Int32, child childFlow) function {
	return func(w workflow.Ctx) (string, error) {
		quote, err := workflow.Step(w, "quote", func(context.Context) (int, error) { return int(price.Load()), nil })
		if err == nil {
			quote, err = workflow.Child(w, "order", child, "c", quote)
		}
		return fmt.Sprint(quote), err
	}
}

func TestARepeatedChildGetsItsParentsNewInput(t *testing.T) {
	for _, first := range []string{"fails", "succeeds", "waits"} {
		t.Run(first, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				keys := map[string]bool{}
				child, _ := l.child("child", func(w workflow.Ctx, price int) (int, error) {
					check(l.do(w, fmt.Sprint("check ", price)))
					ok(workflow.Step(w, "keyed", func(ctx context.Context) (int, error) { keys[entity.TaskKey(ctx)] = true; return 0, nil }))
					if price == 0 && first == "fails" {
						return 0, errDeclined
					} else if price == 0 && first == "waits" {
						return 0, workflow.Sleep(w, "sleep", entity.Forever)
					}
					return price, nil
				})
				var price atomic.Int32
				l.start(quoting(&price, child))
				if first == "waits" {
					l.refusesRestart("has not ended", workflow.From("quote"))
					check(l.Cancel(t.Context(), "a"))
					l.expect(workflow.Cancelled, "check 0")
				}
				price.Store(5)
				ok(l.Restart(t.Context(), "a", workflow.From("quote")))
				l.expect(workflow.Succeeded, "check 0 check 5")
				equal(t, l.result(), "5<nil>")
				equal(t, len(keys), 2)
			})
		})
	}
}

func TestARepeatedChildRepeatsAllItsTurnsAndTheirChildren(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		keys := map[string]bool{}
		page, _ := l.child("page", func(w workflow.Ctx, n int) (int, error) { return n, l.do(w, w.ID()) })
		check(words.In(l.sandbox))
		child, children := l.child("child", func(w workflow.Ctx, turn int) (int, error) {
			check(writing(w, "keyed", func(ctx context.Context) error {
				keys[entity.TaskKey(ctx)] = true
				return words.Write(ctx, "word")
			}))
			ok(workflow.Child(w, "page", page, fmt.Sprint("p", turn), turn))
			ok(workflow.Child(w, "first page", page, "p0", 0)) // only its result
			if turn < 2 {
				return 0, workflow.Continue(w, turn+1)
			}
			return turn, nil
		})
		l.start(quoting(new(atomic.Int32), child))
		l.expect(workflow.Succeeded, "p0 p1 p2")
		for i, effects := range []string{"p0 p1 p2 p0 p1 p2", "p0 p1 p2 p0 p1 p2 p0 p1 p2"} {
			ok(l.Restart(t.Context(), "a", workflow.From("order")))
			l.expect(workflow.Succeeded, effects)
			equal(t, len(keys), 3*(i+2))
		}
		chunks := 0
		for _, err := range words.Read(t.Context(), children, "c", 0) {
			chunks++
			check(err)
		}
		equal(t, chunks, 3)
	})
}

func TestRestartRefusesAChildThatItCannotRepeat(t *testing.T) {
	for _, how := range []string{"started before", "started meanwhile", "of another parent", "of its child"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx := t.Context()
				shared, runs := l.child("shared", func(w workflow.Ctx, n int) (int, error) {
					return n, errors.Join(l.do(w, "work"), workflow.Sleep(w, "sleep", 90*time.Second))
				})
				between, others := l.child("between", func(w workflow.Ctx, n int) (int, error) { return workflow.Child(w, "inner", shared, "c", n) })
				child := shared
				switch how {
				case "of another parent":
					check(others.Start(ctx, "other", 0))
					time.Sleep(time.Hour)
				case "of its child":
					child = between
					fallthrough
				case "started before":
					check(runs.Start(ctx, "c", 0))
				}
				l.start(quoting(new(atomic.Int32), child))
				check(runs.Start(ctx, "c", 0))
				before := fmt.Sprint(l.expect(workflow.Succeeded, "work"), ok(l.Steps(ctx, "a")))
				for _, options := range [][]workflow.RestartOption{{workflow.From("quote"), workflow.DryRun()}, {workflow.From("order")}, {workflow.FromBeginning()}} {
					_, err := l.Restart(ctx, "a", options...)
					is(t, err, workflow.ErrCannotRestart)
					contains(t, err, "the child workflow.shared/c")
				}
				equal(t, fmt.Sprint(l.expect(workflow.Succeeded, "work"), ok(l.Steps(ctx, "a"))), before)
				check(runs.Delete(ctx, "c"))
				ok(l.Restart(ctx, "a", workflow.From("quote")))
				l.expect(workflow.Waiting, "work work")
			})
		})
	}
}

// slowlyUndone returns a child that waits for a signal, and needs ten minutes to compensate.
func (l *lab) slowlyUndone() (childFlow, *workflow.Runs[int, int]) {
	return l.child("child", func(w workflow.Ctx, n int) (int, error) {
		check(l.do(w, "book"))
		w.OnFailure("undo", func(w workflow.Ctx) error {
			return errors.Join(workflow.Sleep(w, "sleep", 10*time.Minute), l.do(w, "free"))
		})
		got, err := ping.Wait(w, "wait", entity.Forever)
		if got < 0 {
			return 0, errDeclined
		}
		return n + got, err
	})
}

func TestRestartRefusesToRepeatAChildsStepThatWasNotUndone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			check(l.do(w, "lock"))
			w.Finally("finally", func(w workflow.Ctx) error { return l.do(w, "unlock") })
			check(l.do(w, "charge"))
			return 0, l.try(w, "ship", broken)
		})
		l.start(quoting(new(atomic.Int32), child))
		broken.Store(false)
		_, err := l.Restart(t.Context(), "a")
		contains(t, err, `would keep step "lock"`)
		contains(t, err, "with the child first")
		equal(t, fmt.Sprint(names(ok(children.Restart(t.Context(), "c", workflow.From("lock"))))), "[charge lock]")
		ok(children.Result(t.Context(), "c"))
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "lock charge !ship unlock lock charge ship unlock")
	})
}

func TestAFailedChildIsRepeatedIfItsWorkMayBeUndone(t *testing.T) {
	for how, c := range map[string]struct{ repeated, effects string }{
		"only failed":    {"[]", "charge !ship ship"},
		"refunded":       {"[order]", "charge !ship refund charge ship"},
		"from the start": {"[order]", "charge !ship charge ship"},
		"expired":        {"[order]", "charge !ship charge ship"},
	} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				broken := set()
				child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
					check(l.do(w, "charge"))
					return 0, l.try(w, "ship", broken)
				}, workflow.Retention(time.Hour))
				l.start(func(w workflow.Ctx) (string, error) {
					if how == "refunded" {
						l.undo(w, "refund")
					}
					_, err := workflow.Child(w, "order", child, "c", 0)
					return "", err
				})
				broken.Store(false)
				var options []workflow.RestartOption
				if how == "refunded" {
					l.refusesRestart(`would keep its step "charge"`)
				}
				if how == "from the start" || how == "refunded" {
					options = append(options, workflow.FromBeginning())
				} else if how == "expired" {
					time.Sleep(2 * time.Hour)
				}
				equal(t, fmt.Sprint(names(ok(l.Restart(t.Context(), "a", options...)))), c.repeated)
				l.expect(workflow.Succeeded, c.effects)
			})
		})
	}
}

func TestRestartKeepsNoStepOfAChildThatItsParentMayHaveUndone(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, shape := range []string{"registered afterwards", "second branch", "grandchild", "finally"} {
		for remedy, effects := range map[string]string{"from the beginning": "charge ship", "child first": "ship"} {
			t.Run(shape+"/"+remedy, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					broken := set()
					child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
						check(l.do(w, "charge"))
						return 0, l.try(w, "ship", broken)
					})
					order := func(w workflow.Ctx, _ int) (int, error) { return workflow.Child(w, "order", child, "c", 0) }
					middle, _ := l.child("middle", order)
					quote, _ := l.child("quote", func(workflow.Ctx, int) (int, error) {
						if broken.Load() {
							return 0, errors.New("no quote")
						}
						return 0, nil
					})
					l.start(func(w workflow.Ctx) (_ string, err error) {
						switch shape {
						case "registered afterwards":
							_, err = order(w, 0)
							l.undo(w, "refund")
						case "second branch":
							l.undo(w, "refund")
							first := workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Child(w, "quote", quote, "q", 0) })
							second := workflow.Go(w, func(w workflow.Ctx) (int, error) { return order(w, 0) })
							_, quoteErr := first.Get(w)
							_, orderErr := second.Get(w)
							err = errors.Join(quoteErr, orderErr)
						case "grandchild":
							_, err = workflow.Child(w, "middle", middle, "m", 0)
							l.undo(w, "refund")
						case "finally":
							w.Finally("finally", func(w workflow.Ctx) error {
								if err == nil {
									return nil
								}
								return l.do(w, "refund")
							})
							_, err = order(w, 0)
						}
						return "", err
					})
					broken.Store(false)
					_, err := l.Restart(t.Context(), "a")
					if !errors.Is(err, workflow.ErrCannotRestart) {
						t.Fatalf("a restart that keeps the refunded charge returned %v", err)
					}
					contains(t, err, `would keep its step "charge"`)
					if remedy == "child first" {
						ok(children.Restart(t.Context(), "c"))
						ok(l.Restart(t.Context(), "a"))
					} else {
						ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
					}
					l.expect(workflow.Succeeded, "charge !ship refund "+effects)
				})
			})
		}
	}
}

func TestRestartResumesAChildIfOnlyALaterStepWasUndone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			check(l.do(w, "charge"))
			return 0, l.try(w, "ship", broken)
		})
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Child(w, "order", child, "c", 0)
			check(l.paired("reserve")(w))
			return "", err
		})
		broken.Store(false)
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "charge !ship reserve -reserve ship reserve")
	})
}

func TestARepeatedChildTakesItsSignalsAgainOrIsRefused(t *testing.T) {
	for waitsIn := range 2 {
		inLab(t, func(t *testing.T, l *lab) {
			child, children := l.child("child", func(w workflow.Ctx, turn int) (int, error) {
				if turn == waitsIn {
					ok(ping.Wait(w, "approval", entity.Forever))
				}
				if turn == 0 {
					return 0, workflow.Continue(w, 1)
				}
				return 0, l.do(w, "work")
			})
			l.start(quoting(new(atomic.Int32), child))
			check(ping.Send(t.Context(), children, "c", 0))
			l.expect(workflow.Succeeded, "work")
			_, err := l.Restart(t.Context(), "a", workflow.From("order"))
			if waitsIn == 0 {
				contains(t, err, "cannot take them again")
				return
			}
			l.expect(workflow.Succeeded, "work work")
		})
	}
}

func TestARepeatedDetachWithAChildIDStartsAnotherRun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var price atomic.Int32
		mail, _ := l.child("mail", func(w workflow.Ctx, n int) (int, error) { return 0, l.do(w, fmt.Sprint("mail ", n)) })
		l.start(func(w workflow.Ctx) (string, error) {
			quote := ok(workflow.Step(w, "quote", func(context.Context) (int, error) { return int(price.Load()), nil }))
			return "", workflow.Detach(w, "mail", mail, w.ChildID("mail"), quote)
		})
		price.Store(5)
		equal(t, fmt.Sprint(names(ok(l.Restart(t.Context(), "a", workflow.From("quote"))))), "[mail quote]")
		l.expect(workflow.Succeeded, "mail 0 mail 5")
	})
}

func TestANewRunDoesNotInheritTheEndOfAChild(t *testing.T) {
	for how, effects := range map[string]string{
		"delete": "book book", "terminate": "book book", "expire": "book book", "cancel": "book free book", "cancel and delete": "book book",
	} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx := t.Context()
				var price atomic.Int32
				child, children := l.slowlyUndone()
				l.start(quoting(&price, child), workflow.Retention(time.Hour))
				check(pong.Send(ctx, children, "c", 1))
				if strings.HasPrefix(how, "cancel") {
					check(l.Cancel(ctx, "a"))
					time.Sleep(map[string]time.Duration{"cancel": 20 * time.Minute, "cancel and delete": time.Minute}[how])
				} else if how != "delete" {
					check(l.Terminate(ctx, "a", ""))
				}
				if how == "expire" {
					time.Sleep(2 * time.Hour)
				} else {
					check(l.Delete(ctx, "a"))
				}
				price.Store(10)
				check(l.Start(ctx, "a", none))
				l.expect(workflow.Waiting, effects)
				equal(t, ok(children.Status(ctx, "c")).Untaken, 0)
				check(ping.Send(ctx, children, "c", 7))
				equal(t, l.result(), "17<nil>")
			})
		})
	}
}

func TestAnotherParentWaitsUntilACancelledChildHasCompensated(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx := t.Context()
		child, children := l.slowlyUndone()
		l.start(quoting(new(atomic.Int32), child))
		check(l.Cancel(ctx, "a"))
		time.Sleep(time.Minute)
		check(l.Start(ctx, "b", none))
		time.Sleep(time.Minute)
		check(children.Start(ctx, "c", 0)) // a repeat changes nothing
		time.Sleep(time.Hour)
		l.expect(workflow.Cancelled, "book free book")
		check(ping.Send(ctx, children, "c", 7))
		equal(t, ok(l.Result(ctx, "b")), "7")
	})
}

func TestAChildThatEndedByItselfKeepsItsResult(t *testing.T) {
	for how, want := range map[string]string{"succeeds": "7<nil>", "fails": "declined", "operator": "workflow: terminated"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx := t.Context()
				child, children := l.slowlyUndone()
				l.start(quoting(new(atomic.Int32), child))
				if how == "operator" {
					check(children.Terminate(ctx, "c", ""))
				} else {
					check(ping.Send(ctx, children, "c", map[string]int{"succeeds": 7, "fails": -1}[how]))
				}
				equal(t, l.result(), want)
				check(l.Delete(ctx, "a"))
				check(l.Start(ctx, "a", none))
				equal(t, l.result(), want)
				equal(t, strings.Count(fmt.Sprint(l.executed()), "book"), 1)
			})
		})
	}
}

func TestChildIDIsUniqueToItsRunTurnAndItem(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, ran := t.Context(), map[string]int{}
		child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Step(w, "work", func(context.Context) (int, error) { ran[w.ID()]++; return 0, nil })
		})
		_, parents := l.child("parent", func(w workflow.Ctx, turn int) (int, error) {
			ok(workflow.Each(w, "each", []int{0, 1}, 1, func(w workflow.Ctx, _ int) (int, error) {
				id := w.ChildID("child")
				check(workflow.Sleep(w, "replay", time.Hour))
				return workflow.Child(w, "child", child, id, 0)
			}))
			if turn == 0 {
				return 0, workflow.Continue(w, 1)
			}
			return 0, nil
		})
		id := strings.Repeat("é", driver.MaxKey/2)
		for range 2 {
			_ = parents.Delete(ctx, id)
			check(parents.Start(ctx, id, 0))
			ok(parents.Result(ctx, id))
		}
		ok(parents.Restart(ctx, id, workflow.FromBeginning()))
		ok(parents.Result(ctx, id))
		equal(t, len(ran), 8)
		total := 0
		for id, n := range ran {
			total += n
			contains(t, id, "é/each/")
		}
		equal(t, total, 10)
	})
}

func TestRestartFindsASharedChildThatEndedAfterItsParent(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx := t.Context()
		child, children := l.slowlyUndone()
		check(children.Start(ctx, "c", 0))
		l.start(quoting(new(atomic.Int32), child))
		check(l.Terminate(ctx, "a", ""))
		check(ping.Send(ctx, children, "c", 7))
		ok(children.Result(ctx, "c"))
		ok(l.Restart(ctx, "a"))
		l.expect(workflow.Succeeded, "book")
	})
}

func TestRestartRepeatsAChildThatAnOperatorHasCancelled(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx := t.Context()
		child, children := l.slowlyUndone()
		l.start(quoting(new(atomic.Int32), child))
		check(children.Cancel(ctx, "c"))
		equal(t, l.result(), "workflow: cancelled")
		l.refusesRestart(`would keep step "book"`)
		ok(l.Restart(ctx, "a", workflow.From("quote")))
		l.expect(workflow.Waiting, "book free book")
	})
}

func sharedStore(db store.Store) func(int, *troupe.Config) {
	return func(_ int, c *troupe.Config) { c.Store = db }
}
