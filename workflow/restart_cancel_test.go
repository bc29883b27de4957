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

// A shipment is an order whose carrier may take the parcel without answering.
type shipment struct {
	*lab
	prepare func(*lab, workflow.Ctx) error // between the charge and the carrier
	hangs   bool                           // so that no attempt is stored
	options []entity.Option
	answers atomic.Bool
}

func (s *shipment) run(w workflow.Ctx) (string, error) {
	_, err := workflow.Step(w, "charge", func(context.Context) (int, error) { time.Sleep(10 * time.Second); return 0, nil })
	if err != nil {
		return "", err
	}
	s.undo(w, "refund")
	if err := cmp.Or(s.prepare(s.lab, w), s.do(w, "pack")); err != nil {
		return "", err
	}
	s.undo(w, "unpack")
	if _, err := workflow.Step(w, "ship", s.ship, s.options...); err != nil {
		return "", err
	}
	s.undo(w, "recall")
	return "", s.do(w, "notify")
}

func (s *shipment) ship(ctx context.Context) (int, error) {
	if s.answers.Load() {
		return 0, nil
	} else if s.hangs {
		<-ctx.Done()
	}
	return 0, entity.RetryAfter(time.Hour, entity.ErrTemporary)
}

// restartAndCancel restarts the run from its charge before each pause.
func (s *shipment) restartAndCancel(pauses ...time.Duration) {
	s.start(s.run, workflow.StrictReplay())
	s.signal(1)
	time.Sleep(time.Second)
	for _, pause := range pauses {
		ok(s.Restart(s.t.Context(), "a", workflow.From("charge")))
		time.Sleep(pause)
	}
	s.answers.Store(true)
	equal(s.t, s.Cancel(s.t.Context(), "a"), nil)
}

func coolOff(_ *lab, w workflow.Ctx) error { return workflow.Sleep(w, "cool off", 30*time.Second) }

func TestACancellationUndoesABegunStepThatARestartHasGoneBackFrom(t *testing.T) {
	preparations := map[string]func(*lab, workflow.Ctx) error{
		"sleep": coolOff,
		"signal": func(l *lab, w workflow.Ctx) error {
			slept := coolOff(l, w)
			_, err := ping.Wait(w, "approval", entity.Forever)
			return cmp.Or(slept, err)
		},
		"race": func(l *lab, w workflow.Ctx) error {
			late := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, workflow.Sleep(w, "late", time.Hour) })
			soon := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, coolOff(l, w) })
			if workflow.Race(w, "race", late, soon) == 0 {
				return errDeclined
			}
			return nil
		},
	}
	for name, prepare := range preparations {
		for _, pauses := range [][]time.Duration{{time.Second}, {20 * time.Second}, {20 * time.Second, time.Second}} {
			for _, hangs := range []bool{false, true} {
				t.Run(fmt.Sprint(name, pauses, hangs), func(t *testing.T) {
					inLab(t, func(_ *testing.T, l *lab) {
						(&shipment{lab: l, prepare: prepare, hangs: hangs}).restartAndCancel(pauses...)
						l.expect(workflow.Cancelled, "pack recall unpack refund")
					})
				})
			}
		}
	}
}

func TestACancellationAfterARestartAttemptsNoInterruptibleStep(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		(&shipment{lab: l, prepare: coolOff, options: []entity.Option{entity.Interruptible()}}).restartAndCancel(time.Second)
		l.expect(workflow.Cancelled, "pack unpack refund")
	})
}

func TestACancellationAfterARestartBeginsNoStepThatWasNeverReached(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		wait := func(_ *lab, w workflow.Ctx) error { return workflow.Sleep(w, "wait", time.Hour) }
		(&shipment{lab: l, prepare: wait}).restartAndCancel(time.Second)
		l.expect(workflow.Cancelled, "refund")
	})
}

func TestACancellationAfterARestartUndoesCallsAndChildrenWithoutRepeatingThem(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var answers atomic.Bool
		carriers := entity.Stored[int]("carrier")
		book := entity.Method(carriers, "book", func(n *int, c entity.Ctx, _ int) (int, error) {
			if c.ID() == "slow" && !answers.Load() {
				return 0, entity.ErrTemporary
			}
			*n++
			return *n, nil
		})
		packing := workflow.New("packing", func(w workflow.Ctx, _ entity.None) (string, error) { return "box", l.do(w, "pack") })
		ok(carriers.In(l.sandbox))
		ok(packing.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			slept := coolOff(l, w)
			box, packErr := workflow.Child(w, "pack", packing, "p", none)
			first, firstErr := workflow.Call(w, "first", book, "quick", 0)
			if err := cmp.Or(slept, packErr, firstErr); err != nil {
				return "", err
			}
			l.undo(w, fmt.Sprint("recall ", box, " ", first, ok(workflow.Call(w, "second", book, "slow", 0))))
			return "", l.do(w, "notify")
		}, workflow.StrictReplay())
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(time.Second)
		answers.Store(true)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "pack recall box 1 1")
	})
}
