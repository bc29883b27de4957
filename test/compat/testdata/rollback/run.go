package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/workflow"
)

// A runCase is a workflow of which each generation leaves one run. The run's input is that generation.
type runCase struct {
	name    string
	options []workflow.Option
	body    func(w workflow.Ctx, from int) (string, error)

	leave  func(run) // brings the started run into the state that is to be stored
	finish func(run) // is called once, by the first later generation that can read the run; optional
	verify func(run) // checks more than the fields below, in every later generation; optional

	want     string
	wantErr  error
	attempts map[string]int // of these steps, over all generations
	repeated []string       // steps with several attempts under one key

	// since is the minor version of the first release that starts the case.
	since int
	// until is that of the last one, or 0. Later releases only finish its runs.
	until int
	// refusable lets an older release refuse the run. It must then not
	// execute the run, and the next generation must finish it.
	refusable bool
}

// startsIn reports whether the release of a generation starts the case.
func (c runCase) startsIn(g int) bool {
	return minorOf(g) >= c.since && (c.until == 0 || minorOf(g) <= c.until)
}

// newWorkflow declares a workflow whose finished runs outlast a recording.
func newWorkflow[I, O any](name string, f func(workflow.Ctx, I) (O, error), options ...workflow.Option) *workflow.Workflow[I, O] {
	return workflow.New(name, f, append(options, workflow.Retention(decades))...)
}

// A run is that of one case and generation.
type run struct {
	*workflow.Runs[int, string]
	ctx  context.Context
	id   string
	from int
}

type joinedCase struct {
	runCase
	runs *workflow.Runs[int, string]
}

func joinRuns(node *troupe.Node) (subjects []subject) {
	check(slots.Join(node, sharding))
	check(diary.Join(node, sharding))
	children = must(child.Join(node, sharding))
	must(keptChild.Join(node, sharding))
	management = must(manage.Handler(node, manage.Options{Token: token, RequireToken: true}))
	orderRuns = must(orders.Join(node, sharding))
	for _, c := range slices.Concat(runCases, refundCases, renewedCases, sweepCases) {
		declared := newWorkflow(c.name, func(w workflow.Ctx, from int) (string, error) {
			record(w.ID()+" executed in", strconv.Itoa(*generation))
			return c.body(w, from)
		}, c.options...)
		subjects = append(subjects, joinedCase{c, must(declared.Join(node, sharding))})
	}
	return subjects
}

func (c joinedCase) run(ctx context.Context, from int) run {
	return run{c.runs, ctx, fmt.Sprint(c.name, "-", from), from}
}

func (c joinedCase) leave(ctx context.Context) {
	if !c.startsIn(*generation) {
		return
	}
	r := c.run(ctx, *generation)
	check(r.Start(ctx, r.id, r.from))
	c.runCase.leave(r)
}

func (c joinedCase) resume(ctx context.Context, from int) {
	r := c.run(ctx, from)
	if !c.startsIn(from) {
		return
	}
	refusable := c.refusable && minorOf(*generation) < c.since
	if refusable && r.isRefused() {
		return
	}
	if c.finish != nil && recorded(r.id+" finished") == nil {
		c.finish(r)
		record(r.id+" finished", "")
	}
	r.awaitFinished()
	got, err := r.Result(ctx, r.id)
	equal(fmt.Sprintf("result of %s (%v)", r.id, err), []any{got, errors.Is(err, c.wantErr)}, []any{c.want, true})
	check(r.Start(ctx, r.id, from))
	equal("another input for "+r.id, errors.Is(r.Start(ctx, r.id, 0), workflow.ErrOtherInput), true)
	for name, n := range c.attempts {
		equal("attempts of "+r.id+" "+name, len(recorded(r.id+" "+name)), n)
	}
	for _, name := range c.repeated {
		wantRepeatedUnderOneKey(r.id + " " + name)
	}
	if c.verify != nil {
		c.verify(r)
	}
}

// isRefused reports whether this generation cannot load the run, and checks that it has not executed it.
func (r run) isRefused() bool {
	_, err := r.Steps(r.ctx, r.id)
	if !errors.Is(err, persist.ErrUnreadable) {
		check(err)
		return false
	}
	executed := slices.Contains(recorded(r.id+" executed in"), strconv.Itoa(*generation))
	equal("the refused run "+r.id+" was executed", executed, false)
	return true
}

// awaitFinished only lists runs, so one that needs no help must go on by itself.
func (r run) awaitFinished() {
	await(r.ctx, r.id+" is listed as finished", true, func() any {
		return slices.ContainsFunc(workflow.Statuses(), func(s workflow.Status) bool { return s.Finished() && r.isListed(s) })
	})
}

func (r run) isListed(status workflow.Status) bool {
	for entry, err := range r.List(r.ctx, status, 0) {
		if must(entry, err).ID == r.id {
			return true
		}
	}
	return false
}

func (r run) awaitStatus(want workflow.Status) {
	await(r.ctx, "status of "+r.id, want, func() any { return must(r.Status(r.ctx, r.id)).Status })
}

// awaitStep waits until the run has stored a step.
func (r run) awaitStep(name string) {
	await(r.ctx, r.id+" has the step "+name, true, func() any {
		steps, err := r.Steps(r.ctx, r.id)
		if !errors.Is(err, workflow.ErrNotFound) {
			check(err)
		}
		return slices.ContainsFunc(steps, func(s workflow.StepInfo) bool { return s.Name == name })
	})
}

// awaitPending waits until the run is at a step, which it need not have stored.
func (r run) awaitPending(name string) {
	await(r.ctx, r.id+" is at the step "+name, true, func() any {
		return slices.ContainsFunc(must(r.Status(r.ctx, r.id)).Pending, func(s workflow.StepInfo) bool { return s.Name == name })
	})
}

func (r run) awaitAttempts(step string, n int) { awaitAttempts(r.ctx, r.id+" "+step, n) }

// send gives the signal an idempotency key, so that a later generation can repeat it.
func (r run) send(value string) { check(word.Send(entity.WithKey(r.ctx, value), r.Runs, r.id, value)) }

// child returns the run's child, which has the same ID.
func (r run) child() run { return run{children, r.ctx, r.id, r.from} }

// step records each attempt and then calls f, if that is not nil. Its result is its name.
func step(w workflow.Ctx, name string, f func(context.Context) error, options ...entity.Option) (string, error) {
	effect := w.ID() + " " + name
	return workflow.Step(w, name, func(ctx context.Context) (string, error) {
		attempt(ctx, effect)
		if f == nil {
			return name, nil
		}
		return name, f(ctx)
	}, append(options, entity.RetryFor(entity.Forever))...)
}
