package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	withDeadline = []workflow.Option{workflow.Deadline(decades)}
	withLimit    = []entity.Option{entity.NewLimit("closed").For("")} // it is never joined, so it grants nothing
	diary        = entity.NewStream[string]("diary", entity.Expire(decades))
)

// useNewFeature does that, naps when it is told to, and returns the value of a signal.
func useNewFeature(w workflow.Ctx, p plan) (_ int, err error) {
	switch p.Kind {
	case "continue":
		if p.From != 0 {
			return 0, workflow.Continue(w, plan{Kind: p.Kind})
		}
	case "select":
		workflow.Select(w, "select", workflow.Go(w, func(w workflow.Ctx) (int, error) { return step(w, effect{Name: "selected"}) }))
	case "stream":
		_, err = workflow.Step(w, "write", func(ctx context.Context) (int, error) { return 0, diary.Write(ctx, "day 1") })
	case "detach":
		err = workflow.Detach(w, "detach", leg, "detached", p)
	case "finally", "in-a-step":
		w.Finally("finally", func(w workflow.Ctx) error {
			_, err := step(w, effect{Name: "unlock"})
			return err
		})
	}
	if p.Kind == "in-a-step" {
		return step(w, effect{Name: "pay", Until: 4})
	}
	_, told := meal.Wait(w, "told", decades)
	for i, awake := 0, 0; awake <= 2 && err == nil; i++ { // in case generation 2 outlasts a nap
		if err = workflow.Sleep(w, fmt.Sprint("nap ", i), nap); err == nil {
			awake, err = step(w, effect{Name: fmt.Sprint("wake ", i)})
		}
	}
	n, seated := seat.Wait(w, "seat", decades)
	return n, errors.Join(err, told, seated)
}

func (t tours) play() {
	check(diary.Join(t.node, sharding))
	if *generation == 2 {
		t.upgrade()
		t.leaveToRollBack()
	} else {
		t.upgradeAgain()
	}
}

// upgrade controls the runs that release 0.3.0 has left.
func (t tours) upgrade() {
	t.sendKeyed()
	check(seat.Send(t.ctx, t.trips, "keyed", 2))
	t.wantResult("keyed", 12, nil)

	check(t.trips.Terminate(t.ctx, "terminated", "a test"))
	t.wantResult("terminated", 0, workflow.ErrTerminated)
	check(t.trips.Delete(t.ctx, "deleted"))
	t.wantResult("deleted", 0, workflow.ErrNotFound)
	for _, kind := range []string{"terminated", "deleted"} {
		_, err := t.legs.Result(t.ctx, kind)
		equal("the child of "+kind+" is terminated", errors.Is(err, workflow.ErrTerminated), true)
		equal("compensations of "+kind, len(keysOf(kind+" release")), 0)
	}

	check(t.trips.Retry(t.ctx, "voucher-1"))
	t.wantRefund("voucher-1")

	must(t.trips.Restart(t.ctx, "restarted"))
	t.awaitStep(t.trips, "restarted", "told")
	equal("keys of the restarted step", len(slices.Compact(keysOf("restarted pay"))), 2)
}

func (t tours) leaveToRollBack() {
	t.start("compacted", "voucher-2", "sharing-1", "sharing-2", "sharing-3")
	t.start("continue", "select", "detach", "finally", "deadline", "in-a-step", "stream", "limited")

	check(meal.Send(t.ctx, t.trips, "compacted", 9)) // is never taken
	check(seat.Send(t.ctx, t.trips, "compacted", 1))
	check(seat.Send(t.ctx, t.trips, "compacted", 2))
	awaitAttempts(t.ctx, "compacted pay", manyAttempts+1)
	stored := bytes.Count(must(t.trips.Export(t.ctx, "compacted")), []byte(`"retrying"`))
	equal("the log is compacted", stored > 0 && stored < manyAttempts/2, true)

	t.awaitListed("voucher-2", workflow.Stalled)
	check(t.trips.Retry(t.ctx, "voucher-2"))
	awaitAttempts(t.ctx, "voucher-2 close", 1)

	for _, kind := range []string{"sharing-1", "sharing-2", "sharing-3"} {
		t.awaitListed(kind, workflow.Waiting)
	}
	check(t.trips.Cancel(t.ctx, "sharing-3"))
	t.wantResult("sharing-3", 0, workflow.ErrCancelled)
	awaitAttempts(t.ctx, "in-a-step pay", 2)
	for u, err := range t.trips.Watch(t.ctx, "limited", 0) {
		if parked := len(must(u, err).Value.Pending) > 0; parked {
			break
		}
	}
}

// beforeLeaving starts the timers that are due while release 0.3.0 runs.
func (t tours) beforeLeaving() {
	if *generation != 2 {
		return
	}
	for _, kind := range extended {
		check(meal.Send(t.ctx, t.of(kind), kind, 0))
	}
	for _, kind := range extended {
		t.awaitStep(t.of(kind), kind, "nap 0")
	}
}

// upgradeAgain only lists the runs at first, so they must go on by themselves.
func (t tours) upgradeAgain() {
	for _, kind := range extended {
		runs{ctx: t.ctx, trips: t.of(kind)}.awaitListed(kind, workflow.Succeeded)
		t.wantResult(kind, 3, nil)
	}
	text := ""
	for chunk, err := range diary.Read(t.ctx, t.trips, "stream", 0) {
		text += must(chunk, err).Value
	}
	equal("the stream", text, "day 1")
	t.awaitListed("in-a-step", workflow.Succeeded)
	wantRepeatedUnderOneKey("in-a-step pay")
	for _, name := range []string{"restarted reserve", "select selected", "finally unlock", "in-a-step unlock"} {
		wantOnce(name)
	}
	t.awaitStep(t.legs, "detached", "seat")
	t.wantResult("terminated", 0, workflow.ErrTerminated)
	equal("untaken signals of compacted", must(t.trips.Status(t.ctx, "compacted")).Untaken, 1)
	equal("dead letters", must(deliver.DeadLetters(t.ctx, t.node, 0, 10)), "[]")
}
