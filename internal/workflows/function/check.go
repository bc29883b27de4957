package function

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file finds out whether code fits a stored run. The function gets only the stored results,
// so it takes no path that an execution would not take.

// theInput names a run's input in messages.
const theInput = "the input"

// Details has what [Check] finds out besides its error. To get them, put a pointer to them into the
// context under [DetailsKey].
type Details struct {
	// Kept names the fields of steps' results that have data, that only a wire.Unknown holds, and
	// that may have been renamed.
	Kept []string
	// UndoFails means that the replay ends at a step of a compensation that has failed.
	UndoFails bool
	// IsNewProblem means that the error is not the reason for which the run may be stalled already.
	IsNewProblem bool

	ignored error // for the first value with fields that the code lacks
}

// DetailsKey is the context key of a *[Details].
type DetailsKey struct{}

// Check returns how a replay differs from a history, or why it would stall. It executes no step.
func Check(ctx context.Context, def *Code, node work.Node, id string, h *runlog.History) (problem error) {
	limited := func(_ *scheduler.Branch, seconds int) error {
		if seconds < searchSeconds {
			return nil
		}
		return fmt.Errorf("the function has reached no step for %d s", seconds)
	}
	checked := *def
	checked.details = new(Details) // not the caller's, because an abandoned replay may still change it
	f := &Function{Def: &checked, Node: node, ID: id}
	err := f.try(ctx, h, limited, passNow, func(trial *Function) {
		problem = checked.details.judge(trial)
		if wanted, ok := ctx.Value(DetailsKey{}).(*Details); ok {
			*wanted = *checked.details
		}
	})
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	mayFit := problem == nil || errors.Is(problem, runlog.ErrIgnoresField)
	if !mayFit || h.Status.Finished() {
		return problem
	}
	names, err := PassedOver(ctx, def, node, id, h)
	if err == nil && len(names) > 0 {
		return errors.New("the replay has diverged: " + describeUnsettled(names))
	}
	return cmp.Or(err, problem)
}

// passNow answers a new workflow.Now in a trial, because an execution passes that at once too.
func passNow(b *scheduler.Branch) *runlog.Step {
	if b.Waiting.Kind != runlog.KindNow {
		return nil
	}
	return &runlog.Step{End: &runlog.Ended{Began: runlog.Now()}}
}

// keptIn returns the fields that a wire.Unknown keeps in a stored value, if they may have been renamed. If the value has
// all declared fields, the kept ones were added by a later build, or removed. into has the value's type.
func keptIn(c *erased.Codec, data []byte, into any) []string {
	t := reflect.TypeOf(into)
	if !structure.CanHold(t) || !c.Fields().MayLackField(data) {
		return nil
	}
	scratch := reflect.New(t.Elem()).Interface()
	_, _ = c.Decode(data, scratch) // it has been decoded before
	_, kept := structure.DropHeld(scratch)
	return kept
}

func (d *Details) noteKept(fields []string) {
	d.Kept = slices.Compact(slices.Sorted(slices.Values(append(fields, d.Kept...))))
}

// ignore notes the fields of a stored value that the code lacks. d is nil outside a check.
func (d *Details) ignore(in string, fields []string) {
	if d != nil && d.ignored == nil && len(fields) > 0 {
		d.ignored = fmt.Errorf("%w: %s has the unknown fields %.200q", runlog.ErrIgnoresField, in, fields)
	}
}

// judge completes the details of a replay whose branches have all blocked, and returns its problem.
func (d *Details) judge(f *Function) error {
	_, stepFailed := errors.AsType[failedStepError](f.Problem)
	d.UndoFails = stepFailed || f.Repeat != nil
	problem := misfit(f, d.UndoFails)
	if problem == nil {
		d.IsNewProblem = true
		return d.ignored
	}
	// Code that got as far as a compensation's failure has fitted the history.
	stall := f.History.Stall
	wasInUndo := stall != nil && strings.HasPrefix(fmt.Sprint(runlog.ErrorOf(stall.Error)), "compensation ")
	d.IsNewProblem = wasInUndo && (f.Problem == nil || stepFailed)
	return problem
}

// misfit returns why a replay would stall, or how it differs from the stored steps.
func misfit(f *Function, undoFails bool) error {
	c, h := &f.check, f.History
	unused := c.unused(f)
	switch {
	case c.finding != "":
		return errors.New("the replay has diverged: " + c.finding)
	case f.Problem != nil && !undoFails: // no code could have avoided a failed step
		return f.Problem
	case len(unused) > 0 && !passesUnstoredSteps(f):
		return errors.New("the replay has diverged: " + c.describe(f, unused))
	}
	// A restart may have dropped a step, and kept a compensation that follows it.
	awaitsNewStep := func(b *scheduler.Branch) bool {
		return b.Waiting != nil && b.Waiting.Name != "" && h.Steps[b.Waiting.Name] == nil
	}
	if h.Generation > 0 && slices.ContainsFunc(f.Active, awaitsNewStep) {
		return nil
	}
	for _, name := range sorting.Keys(f.unreached.compensations) {
		if h.Owes(h.Compensations[name]) && !h.IsDischarged(name) {
			return fmt.Errorf("the stored compensation %q is no longer registered, so the run stalls if it fails", name)
		}
	}
	return nil
}

// A failedStepError stalls a run because a compensation has returned the error of one of its steps.
type failedStepError struct{ error }

func (e failedStepError) Unwrap() error { return e.error }
