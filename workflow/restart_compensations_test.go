//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func TestAReplayDoesNotMissAFinishedCompensationThatWasRenamed(t *testing.T) {
	order := func(l *lab, refund string, broken *atomic.Bool) function {
		return func(w workflow.Ctx) (string, error) {
			l.undo(w, refund)
			if err := l.try(w, "charge", broken); err != nil {
				return "", err
			}
			return "", workflow.Sleep(w, "packing", time.Hour)
		}
	}
	var exported []byte
	inLab(t, func(t *testing.T, l *lab) {
		l.start(order(l, "refund", set()))
		l.deploy(order(l, "repay", new(atomic.Bool)))
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Waiting, "!charge refund charge")
		exported = ok(l.Export(t.Context(), "a"))
	})
	inLab(t, func(t *testing.T, l *lab) {
		time.Sleep(time.Second)
		l.deploy(order(l, "repay", new(atomic.Bool)))
		_, err := l.Replay(t.Context(), "a", exported)
		equal(t, err, nil)
	})
}

func TestFinishedCompensationsOfAnyBranchMayBeRenamedOrRemoved(t *testing.T) {
	for _, shape := range []string{"each", "branches", "child"} {
		for _, later := range []string{"repay", ""} {
			for name, from := range map[string]string{"first step": "reserve", "beginning": ""} {
				t.Run(fmt.Sprintf("%s,now %q,from the %s", shape, later, name), func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						var undo atomic.Value
						item := func(w workflow.Ctx, prefix string) (int, error) {
							if name := undo.Load().(string); name != "" {
								w.OnFailure(prefix+name, func(w workflow.Ctx) error {
									return writing(w, prefix+"do "+name, func(context.Context) error { return nil })
								})
							}
							return 0, cmp.Or(pause(w, prefix+"charge", time.Second), error(errDeclined))
						}
						child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) { return item(w, "") })
						order := func(w workflow.Ctx) (_ string, err error) {
							check(l.do(w, "reserve"))
							switch shape {
							case "each":
								_, err = workflow.Each(w, "items", []string{"", ""}, 2, item)
							case "branches":
								other := workflow.Go(w, func(w workflow.Ctx) (int, error) { return item(w, "a ") })
								_, _ = item(w, "b ")
								_, err = other.Get(w)
							default:
								_, err = workflow.Child(w, "order", child, "c", 0)
							}
							return "", err
						}
						option := workflow.From(from)
						if from == "" {
							option = workflow.FromBeginning()
						}
						undo.Store("refund")
						l.start(order)
						effects := "reserve"
						for _, name := range []string{later, later, "refund"} {
							undo.Store(name)
							l.deploy(order)
							ok(l.Restart(t.Context(), "a", option))
							effects += " reserve"
							l.expect(workflow.Failed, effects)
						}
					})
				})
			}
		}
	}
}

// Without a step to name, a restart keeps the registrations, and a child is restarted by its parent.
func TestADefaultRestartNeedsNoFinishedCompensationOfAnItemOrAChild(t *testing.T) {
	for shape, first := range map[string]string{"each": "!charge !charge refund refund", "child": "!charge refund"} {
		for _, later := range []string{"repay", ""} {
			t.Run(fmt.Sprintf("%s,now %q", shape, later), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					var undo atomic.Value
					item := func(w workflow.Ctx, _ int) (int, error) {
						if name := undo.Load().(string); name != "" {
							l.undo(w, name)
						}
						return 0, l.try(w, "charge", set())
					}
					child, _ := l.child("child", item)
					order := func(w workflow.Ctx) (_ string, err error) {
						if shape == "each" {
							_, err = workflow.Each(w, "items", []int{0, 1}, 1, item)
						} else {
							_, err = workflow.Child(w, "order", child, "c", 0)
						}
						return "", err
					}
					undo.Store("refund")
					l.start(order)
					effects := first
					for _, name := range []string{later, later, "refund"} {
						undo.Store(name)
						l.deploy(order)
						ok(l.Restart(t.Context(), "a"))
						effects += " " + strings.TrimSpace(strings.ReplaceAll(first, "refund", name))
						l.expect(workflow.Failed, effects)
					}
				})
			})
		}
	}
}
