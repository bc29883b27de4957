package function

import (
	"cmp"
	"context"
	"maps"
	"math"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file finds out where a function would get with results that its history does not have. Such a
// trial replay starts no step, and stores and logs nothing.

// searchSeconds is how long the function or its codec may block after a dropped or invented result.
const searchSeconds = 20

// try replays the function until all its branches wait for steps to which answer returns no result. It
// then calls inspect.
func (f *Function) try(ctx context.Context, h *runlog.History, slow scheduler.Watchdog, answer func(*scheduler.Branch) *runlog.Step, inspect func(*Function)) error {
	trial := New(f.Def, f.Node, f.ID, h, false, nil, nil)
	trial.passed = math.MaxInt
	err := trial.Run(ctx, slow)
	for i := 0; err == nil && i < len(trial.Changed); i++ {
		b := trial.Changed[i]
		if b.Waiting == nil {
			continue
		}
		if result := answer(b); result.Done() {
			b.Waiting.Unstored = result
			trial.Wake(b)
			err = trial.Run(ctx, slow)
		}
	}
	if err != nil {
		trial.EndInBackground()
		return err
	}
	inspect(trial)
	trial.End() // so that its deferred calls do not run beside the function
	return nil
}

// copyOfHistory returns the history, with the assumed results, for a trial that the run leaves behind if it hangs.
func (f *Function) copyOfHistory() *runlog.History {
	h := new(runlog.History)
	for _, e := range f.History.Log {
		h.Apply(runlog.Encode(e))
	}
	for _, e := range f.unstored {
		if _, ends := e.(*runlog.Ended); ends && h.Accepts(e) {
			h.Apply(runlog.Encode(e))
		}
	}
	return h
}

// FindBegun adds to the next commit the steps that may have been in their first attempts at a restart. They
// are those at which the function blocks with the results that it had then.
func (f *Function) FindBegun(ctx context.Context, slow scheduler.Watchdog) (problem error) {
	h := f.copyOfHistory()
	maps.DeleteFunc(h.Steps, func(name string, _ *runlog.Step) bool { return h.Dropped[name] != nil }) // a call may have ended since

	secondsLeft := math.MaxInt // until the first dropped result, the run itself would have to wait too
	earlier := func(b *scheduler.Branch) *runlog.Step {
		secondsLeft = searchSeconds
		return h.Dropped[b.Waiting.Name].AtRestart(b.Waiting.Kind)
	}
	limited := func(b *scheduler.Branch, seconds int) error {
		secondsLeft--
		if secondsLeft == 0 {
			return errHangs
		}
		return slow(b, seconds)
	}
	err := f.try(ctx, h, limited, earlier, func(trial *Function) {
		problem = trial.Problem
		for _, s := range trial.awaitedSteps() {
			if !s.Compensating { // a cancellation gets back only to the function's own steps
				f.Store(&runlog.Dropped{Step: s.Step, Kind: s.Kind})
			}
		}
	})
	f.Store(new(runlog.Searched))
	return cmp.Or(err, problem)
}

// awaitedSteps returns the steps at which the function is blocked.
func (f *Function) awaitedSteps() (steps []runlog.StepInfo) {
	for _, b := range f.Active {
		if o := b.Waiting; o != nil && o.Kind == runlog.KindStep {
			steps = append(steps, b.Info())
		}
	}
	return steps
}

// Abandoned returns the steps and calls that were under way at a restart, if the function has ended without reaching them.
func (f *Function) Abandoned() (names []string) {
	if f.Outcome == nil || f.History.Dropped == nil {
		return nil
	}
	for _, name := range sorting.Keys(f.History.Dropped) {
		if f.History.Dropped[name].UnderWay() && !f.names[name] {
			names = append(names, name)
		}
	}
	return names
}
