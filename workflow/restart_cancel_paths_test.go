//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestACancellationAfterARestartBeginsNoStepOnANewPath(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		var quotes atomic.Int64
		insureIfDear := func(l *lab, w workflow.Ctx) error {
			price, err := workflow.Step(w, "quote", func(context.Context) (int64, error) { time.Sleep(10 * time.Second); return quotes.Add(1), nil })
			if price > 1 {
				return l.do(w, "insure")
			}
			return err
		}
		(&shipment{lab: l, prepare: insureIfDear, hangs: true}).restartAndCancel(15 * time.Second)
		l.expect(workflow.Cancelled, "pack refund")
	})
}

func TestACancellationAfterARestartGetsTheEarlierTime(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		cutoff := time.Now().Add(time.Minute)
		beforeCutoff := func(_ *lab, w workflow.Ctx) error {
			if workflow.Now(w, "now").After(cutoff) {
				return errDeclined
			}
			return nil
		}
		(&shipment{lab: l, prepare: beforeCutoff}).restartAndCancel(time.Second)
		l.expect(workflow.Cancelled, "pack recall unpack refund")
	})
}

func TestACancellationAfterARestartSurvivesAStopOfItsNode(t *testing.T) {
	preparations := map[string]func(*lab, workflow.Ctx) error{
		"timeout": func(_ *lab, w workflow.Ctx) error {
			_, err := workflow.NewSignal[int]("veto").Wait(w, "veto", 20*time.Second)
			return workflow.Sleep(w, fmt.Sprint("after ", err), time.Second)
		},
		"branches": func(l *lab, w workflow.Ctx) error {
			other := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, coolOff(l, w) })
			slept := workflow.Sleep(w, "short", time.Second)
			_, err := other.Get(w)
			return cmp.Or(slept, err)
		},
	}
	for name, prepare := range preparations {
		for _, pauses := range [][]time.Duration{{time.Second}, {15 * time.Second, 15 * time.Second}} {
			t.Run(fmt.Sprint(name, pauses), func(t *testing.T) {
				inLab(t, func(_ *testing.T, l *lab) {
					(&shipment{lab: l, prepare: prepare, hangs: true}).restartAndCancel(pauses...)
					time.Sleep(time.Second)
					l.sandbox.Restart()
					l.expect(workflow.Cancelled, "pack recall unpack refund")
				})
			})
		}
	}
}

func TestARestartRepeatsAChildWhoseEarlierResultWasCompensated(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		labels := workflow.New("label", func(w workflow.Ctx, _ entity.None) (string, error) { return "", l.do(w, "print") })
		ok(labels.In(l.sandbox))
		label := func(_ *lab, w workflow.Ctx) error {
			_, err := workflow.Child(w, "label", labels, "p", none)
			return err
		}
		(&shipment{lab: l, prepare: label}).restartAndCancel(time.Second)
		l.expect(workflow.Cancelled, "print pack recall unpack refund")
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		l.expect(workflow.Succeeded, "print pack recall unpack refund print pack notify")
	})
}

func TestACancellationAfterARestartUndoesTheStepsOfAllBranches(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		s := &shipment{lab: l, hangs: true}
		l.start(func(w workflow.Ctx) (string, error) {
			if err := coolOff(l, w); err != nil {
				return "", err
			}
			parcel := workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Step(w, "ship", s.ship) })
			invoiced := l.do(w, "invoice")
			_, err := parcel.Get(w)
			if err == nil && invoiced == nil {
				l.undo(w, "recall")
			}
			return "", l.do(w, "notify")
		}, workflow.StrictReplay())
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(time.Second)
		s.answers.Store(true)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "invoice recall")
	})
}

func TestACancellationAfterARestartBeginsNoStepBehindAnUnfinishedBranch(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		s := &shipment{lab: l, hangs: true}
		l.start(func(w workflow.Ctx) (string, error) {
			parcel := workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Step(w, "ship", s.ship) })
			slept := coolOff(l, w)
			_, err := parcel.Get(w)
			l.undo(w, "recall")
			return "", cmp.Or(slept, err, l.do(w, "notify"))
		}, workflow.StrictReplay())
		s.answers.Store(true)
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(time.Second)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "recall")
	})
}
