//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A lostKey is a codec that is unavailable for ever for one value.
type lostKey struct{ *rotating }

func (k lostKey) Decode(data []byte, into any) error {
	err := k.rotating.Decode(data, into)
	if text, isText := into.(*string); isText && *text == "quote 1" {
		return fmt.Errorf("its key service is gone: %w", entity.ErrTemporary)
	}
	return err
}

func TestARestartFreesARunThatWaitsForTheKeyOfADroppedResult(t *testing.T) {
	log := captureLog(t)
	inLab(t, func(t *testing.T, l *lab) {
		var quotes atomic.Int64
		codec := newRotating()
		order := func(w workflow.Ctx) (string, error) {
			quote, err := workflow.Step(w, "quote", func(context.Context) (string, error) { return fmt.Sprint("quote ", quotes.Add(1)), nil })
			return quote, cmp.Or(err, workflow.Sleep(w, "wait", 2*time.Minute))
		}
		l.start(order, workflow.Codec(codec))
		l.deploy(order, workflow.Codec(lostKey{codec}))
		time.Sleep(3 * time.Minute)
		ok(l.Restart(t.Context(), "a", workflow.From("quote")))
		time.Sleep(3 * time.Minute)
		l.expect(workflow.Succeeded, "")
		contains(t, log, "not be undone")
	})
}

func TestTheSearchForBegunStepsOutlastsAnOutageAndACrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		codec, s := &keyService{rotating: newRotating()}, &shipment{lab: l, prepare: coolOff, hangs: true}
		l.start(s.run, workflow.Codec(codec))
		codec.backAt.Store(time.Now().Add(5 * time.Minute).UnixNano())
		for range 2 {
			ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
			time.Sleep(time.Minute)
			l.sandbox.Restart()
		}
		s.answers.Store(true)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		time.Sleep(10 * time.Minute)
		l.expect(workflow.Cancelled, "pack recall unpack refund")
	})
}

func TestACancellationAfterARestartBeginsNoStepThatWaitedForAPermit(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		limit := entity.NewLimit("carrier", entity.Rate(1, time.Hour))
		check(limit.In(l.sandbox))
		usePermit := func(_ *lab, w workflow.Ctx) error {
			return writing(w, "quote", func(context.Context) error { return nil }, limit.For("a"))
		}
		(&shipment{lab: l, prepare: usePermit, options: []entity.Option{limit.For("a")}}).restartAndCancel(20*time.Second, time.Second)
		l.expect(workflow.Cancelled, "pack refund")
	})
}

func TestChangesAroundAnEncryptedCallThatHasNotSucceeded(t *testing.T) {
	const rent = 100
	for _, c := range []struct {
		before, after string // the names and amounts of the calls
		refusal       error  // of the rent, until after the deployment
		want          string
	}{
		{"rent=100", "fee=1 rent=100", entity.ErrTemporary, "succeeded 101"},
		{"rent=100", "fee=1 rent=100", errDeclined, "succeeded 1"},
		{"rent=100", "dues=100", entity.ErrTemporary, "stalled 100"},
		{"pay1=1 pay2=100 pay3=10", "pay0=1 pay1=100 pay2=10", entity.ErrTemporary, "stalled 101"},
	} {
		deployment := func(t *testing.T, l *lab) {
			accounts, until := entity.Stored[int]("account", entity.Codec(newRotating())), time.Now().Add(5*time.Minute)
			debit := entity.Method(accounts, "debit", func(total *int, _ entity.Ctx, amount int) (int, error) {
				if amount == rent && time.Now().Before(until) {
					return 0, c.refusal
				}
				*total += amount
				return *total, nil
			})
			client := ok(accounts.In(l.sandbox))
			bill := func(calls string) function {
				return func(w workflow.Ctx) (string, error) {
					reminder := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, workflow.Sleep(w, "remind", 2*time.Minute) })
					for call := range strings.FieldsSeq(calls) {
						name, text, _ := strings.Cut(call, "=")
						amount := ok(strconv.Atoi(text))
						if _, err := workflow.Call(w, name, debit, "ann", amount); err != nil && amount != rent {
							return "", err
						}
					}
					_, err := reminder.Get(w)
					return "", err
				}
			}
			l.start(bill(c.before))
			l.deploy(bill(c.after))
			time.Sleep(10 * time.Minute)
			equal(t, fmt.Sprint(ok(l.Status(t.Context(), "a")).Status, " ", ok(debit(t.Context(), client, "ann", 0))), c.want)
		}
		t.Run(c.after, func(t *testing.T) { inLab(t, deployment) })
	}
}
