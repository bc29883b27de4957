package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

const (
	errSoldOut = entity.Error("sold out")
	decades    = 50 * 365 * 24 * time.Hour // so that nothing in a recording expires
)

var (
	seat, meal = workflow.NewSignal[int]("seat"), workflow.NewSignal[int]("meal")

	leg  = newWorkflow("leg", func(w workflow.Ctx, _ plan) (int, error) { return seat.Wait(w, "seat", decades) })
	trip = newWorkflow("trip", travel)
)

// newWorkflow declares a workflow whose finished runs outlast a recording.
func newWorkflow[I, O any](name string, f func(workflow.Ctx, I) (O, error), options ...workflow.Option) *workflow.Workflow[I, O] {
	return workflow.New(name, f, append(options, workflow.Retention(decades))...)
}

// A plan says what a run does, and which generation has started it.
type plan struct {
	Kind string
	From int
}

func (p plan) id() string { return fmt.Sprint(p.Kind, "-", p.From) }

// kinds lists what a run is doing when its generation ends, and how it must end. A run that
// succeeds returns the generation of its last step.
var kinds = []struct {
	name     string
	pending  string // the step at which it is left
	left     workflow.Status
	end      workflow.Status
	err      error
	repeated string // the step that both generations attempt
}{
	{name: "succeeded", left: workflow.Succeeded, end: workflow.Succeeded},
	{name: "failed", left: workflow.Failed, end: workflow.Failed, err: errSoldOut},
	{name: "stalled", left: workflow.Stalled, end: workflow.Succeeded},
	{name: "signal", pending: "seat", end: workflow.Succeeded},
	{name: "child", pending: "leg", end: workflow.Succeeded},
	{name: "call", pending: "book", end: workflow.Succeeded},
	{name: "retry", pending: "pay", end: workflow.Succeeded, repeated: "pay"},
	{name: "running", end: workflow.Succeeded, repeated: "pay"},
	{name: "compensate", pending: "refund", end: workflow.Failed, err: errSoldOut, repeated: "refund"},
	{name: "hibernate", pending: "decades", end: workflow.Cancelled, err: workflow.ErrCancelled},
	{name: "sleep", end: workflow.Succeeded},
}

const nap = 1500 * time.Millisecond

func step(w workflow.Ctx, e effect) (int, error) {
	name := e.Name
	e.Name = w.ID() + " " + name
	return workflow.Step(w, name, func(ctx context.Context) (int, error) { return attempt(ctx, e) }, quickly...)
}

func undo(w workflow.Ctx, e effect) {
	w.OnFailure("undo by "+e.Name, func(w workflow.Ctx) error {
		_, err := step(w, e)
		return err
	})
}

func travel(w workflow.Ctx, p plan) (int, error) {
	next := p.From + 1
	reserved, err := step(w, effect{Name: "reserve"})
	if err != nil || reserved != p.From {
		return 0, fmt.Errorf("reserved in generation %d: %w", reserved, err)
	}
	undo(w, effect{Name: "release"})
	switch p.Kind {
	case "failed":
		return 0, errSoldOut
	case "stalled":
		if *generation < next {
			panic("a bug that the next generation fixes")
		}
		return step(w, effect{Name: "pay"})
	case "signal":
		seated, seatErr := seat.Wait(w, "seat", decades)
		ordered, mealErr := meal.Wait(w, "meal", decades) // was sent before the seat
		return seated + ordered - p.From, errors.Join(seatErr, mealErr)
	case "child":
		return workflow.Child(w, "leg", leg, p.id(), p)
	case "call":
		return workflow.Call(w, "book", book, p.id(), p.From)
	case "retry", "running":
		return step(w, effect{Name: "pay", Until: next, Hangs: p.Kind == "running"})
	case "compensate":
		undo(w, effect{Name: "refund", Until: next})
		undo(w, effect{Name: "apologize"})
		return 0, errSoldOut
	case "hibernate":
		return 0, workflow.Sleep(w, "decades", decades)
	case "sleep":
		if err := workflow.Sleep(w, "nap", nap); err != nil {
			return 0, err
		}
		return step(w, effect{Name: "pay", Until: next}) // in case this generation outlasts the nap
	}
	return reserved, nil
}

type runs struct {
	ctx         context.Context
	trips, legs *workflow.Runs[plan, int]
}

func joinRuns(ctx context.Context, node *troupe.Node) runs {
	return runs{ctx: ctx, legs: must(leg.Join(node, sharding)), trips: must(trip.Join(node, sharding))}
}

// awaitListed activates no run, so those that need no help must go on by themselves.
func (r runs) awaitListed(id string, status workflow.Status) {
	await(r.ctx, id+" is listed as "+string(status), true, func() any {
		for entry, err := range r.trips.List(r.ctx, status, 0) {
			check(err)
			if entry.ID == id {
				return true
			}
		}
		return false
	})
}

// awaitStep waits until a run has stored a step, and returns it.
func (r runs) awaitStep(of *workflow.Runs[plan, int], id, name string) (found workflow.StepInfo) {
	await(r.ctx, "a step of "+id, name, func() any {
		steps, err := of.Steps(r.ctx, id)
		if !errors.Is(err, workflow.ErrNotFound) {
			check(err)
		}
		for _, s := range steps {
			if s.Name == name {
				found = s
			}
		}
		return found.Name
	})
	return found
}

func (r runs) begin() {
	id := func(kind string) string { return plan{kind, *generation}.id() }
	for _, k := range kinds {
		check(r.trips.Start(actingAs(r.ctx, id(k.name)), id(k.name), plan{k.name, *generation}))
	}
	check(meal.Send(r.ctx, r.trips, id("signal"), *generation))
	for _, k := range kinds {
		switch {
		case k.left != "":
			r.awaitListed(id(k.name), k.left)
		case k.pending != "":
			equal(id(k.name)+" is open", r.awaitStep(r.trips, id(k.name), k.pending).Ended.IsZero(), true)
		}
		if k.repeated != "" {
			awaitAttempts(r.ctx, id(k.name)+" "+k.repeated, 1)
		}
	}
	r.awaitStep(r.legs, id("child"), "seat")
	r.awaitStep(r.trips, id("sleep"), "nap")
}

func (r runs) finish(g int) {
	id := func(kind string) string { return plan{kind, g}.id() }
	r.awaitListed(id("stalled"), workflow.Stalled)
	r.awaitListed(id("hibernate"), workflow.Waiting)
	sleep := r.awaitStep(r.trips, id("hibernate"), "decades")
	equal("the length of a sleep", sleep.Due.Sub(sleep.Began).Round(time.Hour), decades)
	check(r.trips.Retry(r.ctx, id("stalled")))
	check(r.trips.Cancel(r.ctx, id("hibernate")))
	check(seat.Send(r.ctx, r.trips, id("signal"), *generation))
	check(seat.Send(r.ctx, r.legs, id("child"), *generation))
}

func (r runs) verify(g int) {
	for _, k := range kinds {
		p, want, releases := plan{k.name, g}, g+1, 0
		switch {
		case k.err != nil:
			want, releases = 0, 1
		case k.left.Finished():
			want = g
		}
		r.awaitListed(p.id(), k.end)
		check(r.trips.Start(r.ctx, p.id(), p)) // the same run
		equal("another input for "+p.id(), errors.Is(r.trips.Start(r.ctx, p.id(), plan{}), workflow.ErrOtherInput), true)
		got, err := r.trips.Result(r.ctx, p.id())
		equal(fmt.Sprintf("result of %s (%v)", p.id(), err), []any{got, errors.Is(err, k.err)}, []any{want, true})
		wantOnce(p.id() + " reserve")
		equal("releases of "+p.id(), len(keysOf(p.id()+" release")), releases)
		if k.repeated != "" {
			wantRepeatedUnderOneKey(p.id() + " " + k.repeated)
		}
	}
	wantOnce(plan{"compensate", g}.id() + " apologize")
	slept := r.awaitStep(r.trips, plan{"sleep", g}.id(), "nap")
	equal("a sleep has lasted", slept.Ended.Sub(slept.Began) >= nap-time.Millisecond, true)
}
