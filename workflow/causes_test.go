//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

const errMissing = entity.Error("not found")

var errNoRow = errors.New("no row")

func init() { _ = wire.RegisterError("workflow_test.no-row", errNoRow) }

// refuse is a step that fails for good with err, unless that is nil.
func (l *lab) refuse(w workflow.Ctx, name string, err error) error {
	return writing(w, name, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err != nil {
			name = "!" + name
		}
		l.effects = append(l.effects, name)
		return err
	}, entity.Attempts(1))
}

func TestRestartDoesNotTakeAHandledFailureForTheCause(t *testing.T) {
	for name, c := range map[string]struct {
		coupon, own error
		refused     bool
	}{
		"part of the text":  {errors.New("not found"), errors.New("address not found"), false},
		"the same text":     {errors.New("not found"), errors.New("not found"), false},
		"the same constant": {errMissing, fmt.Errorf("address: %w", errMissing), false},
		"the bare constant": {errMissing, errMissing, false},
		"a registered one":  {errNoRow, fmt.Errorf("address: %w", errNoRow), true},
	} {
		for _, where := range []string{"in sequence", "in a branch"} {
			t.Run(name+" "+where, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					version := func(own error) function {
						return func(w workflow.Ctx) (string, error) {
							_ = l.refuse(w, "coupon", c.coupon)
							if where == "in sequence" {
								check(l.do(w, "charge"))
							} else {
								ok(workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, l.do(w, "charge") }).Get(w))
							}
							return "", own
						}
					}
					l.start(version(c.own))
					l.deploy(version(nil))
					repeated, err := l.Restart(t.Context(), "a")
					equal(t, len(repeated), 0)
					if c.refused {
						is(t, err, workflow.ErrCannotRestart)
						contains(t, err, `would repeat step "charge"`)
						l.expect(workflow.Failed, "!coupon charge")
						return
					}
					equal(t, err, nil)
					l.expect(workflow.Succeeded, "!coupon charge")
				})
			})
		}
	}
}

func TestRestartFindsTheCause(t *testing.T) {
	type step = func(w workflow.Ctx, name string) error
	for _, failure := range []error{errMissing, errors.New("not found")} {
		for name, c := range map[string]struct {
			f             func(w workflow.Ctx, flaky, fine step) error
			before, after string
		}{
			"among steps with one error": {func(w workflow.Ctx, flaky, fine step) error {
				_ = flaky(w, "coupon")
				check(fine(w, "reserve"))
				return flaky(w, "charge")
			}, "!coupon reserve !charge", "charge"},
			"before a handled one with its error": {func(w workflow.Ctx, flaky, _ step) error {
				err := flaky(w, "charge")
				if err != nil {
					_ = flaky(w, "notify")
				}
				return errors.Join(err)
			}, "!charge !notify", "charge"},
			"before a cleanup": {func(w workflow.Ctx, flaky, fine step) error {
				if err := flaky(w, "charge"); err != nil {
					return errors.Join(fmt.Errorf("charge: %w", err), fine(w, "notify"))
				}
				return nil
			}, "!charge notify", "charge"},
			"that is not wrapped": {func(w workflow.Ctx, flaky, _ step) error {
				if err := flaky(w, "charge"); err != nil {
					return errors.New("payment failed")
				}
				return nil
			}, "!charge", "charge"},
			"of a branch that is not wrapped": {func(w workflow.Ctx, flaky, _ step) error {
				slow := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "slow", time.Second) })
				_, err := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, flaky(w, "charge") }).Get(w)
				ok(slow.Get(w))
				if err != nil {
					return errors.New("payment failed")
				}
				return nil
			}, "!charge", "charge"},
			"in the items that have not handled it": {func(w workflow.Ctx, flaky, _ step) error {
				_, err := workflow.Each(w, "each", []int{0, 1, 2}, 1, func(w workflow.Ctx, i int) (int, error) {
					if err := flaky(w, fmt.Sprint(i)); err != nil && i != 1 {
						return 0, errors.New("item failed")
					}
					return 0, nil
				})
				return err
			}, "!0 !1 !2", "0 2"},
		} {
			t.Run(name, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					version := func(failure error) function {
						return func(w workflow.Ctx) (string, error) {
							return "", c.f(w, func(w workflow.Ctx, name string) error { return l.refuse(w, name, failure) }, l.do)
						}
					}
					l.start(version(failure))
					l.expect(workflow.Failed, c.before)
					l.deploy(version(nil))
					var options []workflow.RestartOption
					if name == "before a cleanup" { // the restart goes back before a step that has succeeded
						l.refusesRestart(`dry run from "charge"`)
						options = append(options, workflow.From("charge"))
					}
					ok(l.Restart(t.Context(), "a", options...))
					l.expect(workflow.Succeeded, c.before+" "+c.after)
				})
			})
		}
	}
}

func TestRetryDoesNotTakeAHandledFailureForTheCause(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(refusal, own error) function {
			return func(w workflow.Ctx) (string, error) {
				w.OnFailure("undo", func(w workflow.Ctx) error {
					if l.refuse(w, "refund", refusal) != nil {
						check(l.do(w, "voucher"))
					}
					return own
				})
				return "", errDeclined
			}
		}
		own := errors.New("address not found")
		l.start(version(errMissing, own))
		l.deploy(version(nil, own))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Stalled, "!refund voucher")
	})
}

func TestRestartRepeatsABranchThatTheFailureHasCancelled(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(own error) function {
			return func(w workflow.Ctx) (string, error) {
				approval := waitIn(w, ping, "approval")
				check(l.do(w, "load"))
				if own != nil {
					return "", own
				}
				n, err := approval.Get(w)
				return fmt.Sprint(n), err
			}
		}
		l.start(version(errDeclined))
		l.deploy(version(nil))
		ok(l.Restart(t.Context(), "a"))
		l.signal(7)
		equal(t, l.result(), "7<nil>")
		l.expect(workflow.Succeeded, "load")
	})
}

func TestRestartKeepsTheStepsOfOtherBranches(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(failure error) function {
			return func(w workflow.Ctx) (string, error) {
				mail := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, l.refuse(w, "mail", failure) })
				payment := workflow.Go(w, func(w workflow.Ctx) (int, error) {
					return 0, errors.Join(workflow.Sleep(w, "sleep", time.Second), l.do(w, "charge"))
				})
				ok(payment.Get(w))
				_, err := mail.Get(w)
				return "", err
			}
		}
		l.start(version(errDeclined))
		l.deploy(version(nil))
		equal(t, fmt.Sprint(names(ok(l.Restart(t.Context(), "a")))), "[]")
		l.expect(workflow.Succeeded, "!mail charge mail")
	})
}
