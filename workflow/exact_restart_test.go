//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// The charge has taken the money, but has lost its replies. Its key must not be guessed after the refund.
func TestARestartAfterAnOnFailureCannotSucceedUnpaid(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var keys []string
		l.start(func(w workflow.Ctx) (string, error) {
			check(workflow.Sleep(w, "pause", time.Second))
			l.undo(w, "refund")
			return "", writing(w, "charge", func(ctx context.Context) error {
				if keys = append(keys, entity.TaskKey(ctx)); len(keys) == 1 {
					return errors.New("no answer")
				}
				return nil
			}, entity.Attempts(1))
		})
		l.refusesRestart("NewKeys")
		ok(l.Restart(t.Context(), "a", workflow.NewKeys("charge")))
		l.expect(workflow.Succeeded, "refund")
		equal(t, len(slices.Compact(keys)), 2)
	})
}

func TestFromVouchesForTheStepsBeforeALaterFinally(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		unlocks := func(w workflow.Ctx) error { w.Finally("finally", l.doing("unlock")); return nil }
		l.start(asFunction(inOrder(l.doing("charge"), l.doing("lock"), unlocks, shipFailsOnce(errDeclined))))
		l.refusesRestart(`dry run from "lock"`)
		l.refusesRestart(`would keep step "charge"`, workflow.From("ship"))
		equal(t, l.preview(workflow.From("lock")), "[{lock } {charge may be undone}]")
		ok(l.Restart(t.Context(), "a", workflow.From("lock")))
		l.expect(workflow.Succeeded, "charge lock unlock lock unlock")
	})
}

func TestASagaInsideACompensationIsRepeatedWhole(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		apology := l.childOf("apology", inOrder(l.paired("voucher"), l.doing("mail")))
		registers := func(w workflow.Ctx) error { w.OnFailure("on failure", apology); return nil }
		l.start(asFunction(inOrder(registers, l.doing("charge"), declines)))
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		l.expect(workflow.Failed, "charge voucher mail charge voucher mail")
	})
}

func TestTheItemsOfEachStayIndependentInARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		l.start(eachIndex(3, 1, func(w workflow.Ctx, id string) error {
			workflow.Now(w, "now")
			check(workflow.Sleep(w, "pause", time.Second))
			if id == "0" {
				return l.try(w, id, broken)
			}
			_ = l.refuse(w, "coupon", errDeclined)
			return l.do(w, id)
		}))
		broken.Store(false)
		equal(t, len(ok(l.Restart(t.Context(), "a"))), 0)
		l.expect(workflow.Succeeded, "!0 !coupon 1 !coupon 2 0")
	})
}

// A distantStore answers each read after a delay.
type distantStore struct {
	*store.Memory
	delay atomic.Int64
}

func (s *distantStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.Memory.Load(ctx, r, queries)
}

func TestTheRestartOfATerminatedRunDoesNotReadItsChildren(t *testing.T) {
	bubble(t, "400 children", func(t *testing.T) {
		const latency = 30 * time.Millisecond
		leaf := workflow.New("leaf", func(w workflow.Ctx, _ int) (int, error) { return 0, workflow.Sleep(w, "hour", time.Hour) })
		middle := workflow.New("middle", func(w workflow.Ctx, _ int) (int, error) { return workflow.Child(w, "leaf", leaf, w.ChildID("leaf"), 0) })
		db := &distantStore{Memory: store.NewMemory()}
		runs := troupetest.New(t, 1, func(n *troupe.Node) (testRuns, error) {
			ok(leaf.Join(n, few))
			ok(middle.Join(n, few))
			return declare(eachIndex(400, 400, func(w workflow.Ctx, id string) error {
				_, err := workflow.Child(w, "middle", middle, id, 0)
				return err
			})).Join(n, few)
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		check(runs.Start(t.Context(), "a", none))
		time.Sleep(time.Minute)
		check(runs.Terminate(t.Context(), "a", ""))
		time.Sleep(time.Minute)
		db.delay.Store(int64(latency))
		began := time.Now()
		ok(runs.Restart(t.Context(), "a"))
		if took := time.Since(began); took > 10*latency {
			t.Errorf("the restart took %v, want at most ten reads of %v", took, latency)
		}
		db.delay.Store(0)
		ok(runs.Result(t.Context(), "a"))
	})
}
