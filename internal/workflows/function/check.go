package function

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file finds out whether code fits a stored run. The function gets only the stored results,
// so it takes no path that an execution would not take.

// Check returns how a replay differs from a history, or why it would stall. It executes no step.
func Check(ctx context.Context, def *Code, node work.Node, id string, h *runlog.History) (problem error) {
	limited := func(_ *scheduler.Branch, seconds int) error {
		if seconds < searchSeconds {
			return nil
		}
		return fmt.Errorf("the function has reached no step for %d s", seconds)
	}
	noAnswer := func(*scheduler.Branch) *runlog.Step { return nil }
	f := &Function{Def: def, Node: node, ID: id}
	err := f.try(ctx, h, limited, noAnswer, func(trial *Function) { problem = misfit(trial) })
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return problem
}

// misfit judges a replay whose branches have all blocked.
func misfit(f *Function) error {
	c, h := &f.check, f.History
	_, stepFailed := errors.AsType[failedStepError](f.Problem)
	unused := c.unused(f)
	switch {
	case stepFailed: // no code could have avoided that
		return nil
	case f.Problem != nil:
		return f.Problem
	case h.Divergence != nil && !f.Def.StrictReplay && h.Status != runlog.StatusStalled:
		return nil // the run has gone on after an earlier change, and no code reaches all its steps
	case c.finding != "":
		return errors.New("the replay has diverged: " + c.finding)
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
		if h.Owes(h.Compensations[name]) && !isDischarged(h, name) {
			return fmt.Errorf("the stored compensation %q is no longer registered, so the run stalls if it fails", name)
		}
	}
	return nil
}

// A failedStepError stalls a run because a compensation has returned the error of one of its steps.
type failedStepError struct{ error }

func (e failedStepError) Unwrap() error { return e.error }
