package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Tours are runs that meet what only one of the two versions has. The odd generations are release 0.3.0.
// The even ones are later versions; see tours_later.go.

var (
	tour      = newWorkflow("tour", travelOn)
	timedTour = newWorkflow("timed-tour", travelOn, withDeadline...)

	// A courier sends a signal with its commit.
	couriers = entity.Stored[int]("courier")
	// Release 0.3.0 has called this method in the recording of a rollback.
	_ = entity.Method(couriers, "carry", func(_ *int, c entity.Ctx, kind string) (entity.None, error) {
		of := tour
		if kind == "deadline" {
			of = timedTour
		}
		return entity.None{}, seat.Send(c, of.On(c), kind, *generation)
	})
)

// extended lists the tours that release 0.3.0 must not load, and that are left waiting for a timer.
var extended = []string{"continue", "select", "detach", "finally", "deadline", "restarted", "stream"}

// manyAttempts have a log compacted.
const manyAttempts = 160

// refusable is a step that is refused for good before a generation.
func refusable(w workflow.Ctx, name string, until int) error {
	_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) {
		n, err := attempt(ctx, effect{Name: w.ID() + " " + name, Until: until})
		if err != nil {
			return 0, errSoldOut
		}
		return n, nil
	})
	return err
}

// travelOn is a tour, whose ID is its kind.
func travelOn(w workflow.Ctx, p plan) (int, error) {
	record(fmt.Sprint(p.Kind, " executed in ", *generation), "")
	if _, err := step(w, effect{Name: "reserve"}); err != nil {
		return 0, err
	}
	switch p.Kind {
	case "keyed":
		return twoSeats(w, nil)
	case "limited":
		return workflow.Step(w, "pay", func(context.Context) (int, error) { return *generation, nil }, withLimit...)
	case "compacted":
		return twoSeats(w, func() error { return retryOften(w) })
	case "terminated", "deleted":
		undo(w, effect{Name: "release"})
		return workflow.Child(w, "leg", leg, p.Kind, p)
	case "sharing-1", "sharing-2", "sharing-3":
		return workflow.Child(w, "leg", leg, "shared", plan{})
	case "voucher-1", "voucher-2":
		w.OnFailure("refund", func(w workflow.Ctx) error { return refund(w, p.From) })
		return 0, errSoldOut
	case "restarted":
		if err := refusable(w, "pay", 2); err != nil {
			return 0, err
		}
	}
	return useNewFeature(w, p)
}

// twoSeats returns the values of two signals as digits.
func twoSeats(w workflow.Ctx, between func() error) (int, error) {
	first, err := seat.Wait(w, "first", decades)
	if err == nil && between != nil {
		err = between()
	}
	if err != nil {
		return 0, err
	}
	second, err := seat.Wait(w, "second", decades)
	return 10*first + second, err
}

// retryOften fails quickly at first, and then slowly until generation 3.
func retryOften(w workflow.Ctx) error {
	_, err := workflow.Step(w, "pay", func(ctx context.Context) (int, error) {
		n, err := attempt(ctx, effect{Name: w.ID() + " pay", Until: 3, Hangs: entity.TaskAttempt(ctx) > manyAttempts})
		if err != nil {
			return 0, fmt.Errorf("%w%s", err, strings.Repeat(".", 300))
		}
		return n, nil
	}, entity.Backoff(time.Millisecond, time.Millisecond), entity.RetryFor(entity.Forever))
	return err
}

// refund sends a voucher because the card is refused, and is then stalled by its notice. Both would
// succeed if they were repeated.
func refund(w workflow.Ctx, from int) error {
	once := func(name string) int { return *generation + 1 - len(keysOf(w.ID()+" "+name)) }
	if refusable(w, "card", once("card")) != nil {
		if _, err := step(w, effect{Name: "voucher"}); err != nil {
			return err
		}
	}
	if err := refusable(w, "notice", once("notice")); err != nil {
		return err
	}
	_, err := step(w, effect{Name: "close", Until: from + 1})
	return err
}

type tours struct {
	runs     // with tours as its trips
	timed    *workflow.Runs[plan, int]
	couriers *entity.Client[int]
	node     *troupe.Node
}

func joinTours(r runs, node *troupe.Node) tours {
	r.trips = must(tour.Join(node, sharding))
	return tours{r, must(timedTour.Join(node, sharding)), must(couriers.Join(node, sharding)), node}
}

func (t tours) of(kind string) *workflow.Runs[plan, int] {
	if kind == "deadline" {
		return t.timed
	}
	return t.trips
}

func (t tours) start(kinds ...string) {
	for _, kind := range kinds {
		check(t.of(kind).Start(t.ctx, kind, plan{kind, *generation}))
	}
}

func (t tours) wantResult(kind string, want int, wantErr error) {
	got, err := t.of(kind).Result(t.ctx, kind)
	equal(fmt.Sprintf("result of %s (%v)", kind, err), []any{got, errors.Is(err, wantErr)}, []any{want, true})
}

func (t tours) wantRefund(kind string) {
	t.wantResult(kind, 0, errSoldOut)
	wantOnce(kind + " card")
	wantOnce(kind + " voucher")
	wantRepeatedUnderOneKey(kind + " notice")
}

func (t tours) sendKeyed() { check(seat.Send(entity.WithKey(t.ctx, "seat"), t.trips, "keyed", 1)) }
