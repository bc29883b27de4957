package function

import (
	"context"
	"fmt"
	"maps"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file gets a cancelled run back to the work that it must stop or undo, if a deployment has
// added steps before that work. The cancellation would end the function at the first added step.
// A running child would then go on, and a call whose compensation follows it would stay in effect.
//
// The history cannot tell an added step from one that replaces the stored work, and a cancelled run
// must not execute a replacement. So a trial replay looks ahead. Only the steps that lead it to the
// stored work are executed. If it finds no such work, the cancellation applies as usual.

// A detour is the way from the added steps of a cancelled replay to its stored work. The zero
// value means that no search was needed so far.
type detour struct {
	searched bool
	goals    map[string]bool // stored steps that are running children, or that a new compensation follows
	steps    map[string]bool // the unfinished steps with effects that precede a goal; the cancellation spares them
}

// update searches for the detour before the function's waits are decided. Once a search has found
// goals, each call repeats it, because the real result of an added step may lead elsewhere.
func (d *detour) update(ctx context.Context, f *Function, slow scheduler.Watchdog) (err error) {
	h := f.History
	cancelling := h.Cancel != nil && h.Failure == nil
	// A replay of unchanged code leaves stored steps unreached only behind unstored ones. A strict
	// replay of changed code stalls in any case.
	mayHaveChanged := cancelling && f.unreached.steps > 0 && !f.Def.StrictReplay && !passesUnstoredSteps(f)
	switch {
	case !mayHaveChanged:
		d.goals, d.steps = nil, nil
	case !d.searched || len(d.goals) > 0:
		*d, err = findDetour(ctx, f, slow)
	}
	return err
}

// check is called after some waits were decided. It makes the replay diverge if the function can
// no longer reach a goal, as when the cancellation has ended an added wait.
func (d *detour) check(ctx context.Context, f *Function, slow scheduler.Watchdog) error {
	maps.DeleteFunc(d.goals, func(name string, _ bool) bool { return f.names[name] })
	if len(d.goals) == 0 || f.Problem != nil {
		return nil
	}
	rest, err := findDetour(ctx, f, slow)
	if err != nil {
		return err
	}
	for _, name := range sorting.Keys(d.goals) {
		if !rest.goals[name] {
			f.check.mustStall(fmt.Sprintf("the cancellation would end the function before the stored step %q, which it must stop or undo", name))
			break
		}
	}
	return nil
}

// findDetour replays the function, and lets each step that has no result succeed with the zero value.
func findDetour(ctx context.Context, f *Function, slow scheduler.Watchdog) (detour, error) {
	d, h := detour{searched: true, goals: map[string]bool{}, steps: map[string]bool{}}, f.History
	unreached := unreachedEffects(f)
	if len(unreached) == 0 {
		return d, nil
	}
	visited := map[*scheduler.Trail]bool{}
	addGoal := func(name string, way *scheduler.Trail) {
		d.goals[name] = true
		way.Visit(visited, func(step string) { d.steps[step] = true })
	}
	budget := maxInvented * len(unreached) // a loop may wait for another result
	answer := func(b *scheduler.Branch) *runlog.Step {
		o := b.Waiting
		if o.Name == "" || b.Compensating || budget == 0 {
			return nil
		}
		if h.Steps[o.Name] == nil {
			budget--
		}
		switch {
		case unreached[o.Name] && o.Kind == runlog.KindChild:
			addGoal(o.Name, b.Added)
		case !unreached[o.Name] && o.Kind.HasEffect():
			b.Added = b.Added.Then(o.Name)
		}
		return zeroResult
	}
	err := f.try(ctx, h, slow, answer, func(trial *Function) {
		for _, c := range trial.compensations {
			isStored := f.unreached.compensations[c.name] != nil // catchingUp waits for those
			if unreached[c.follows] && !isStored {
				addGoal(c.follows, c.added)
			}
		}
	})
	return d, err
}

// unreachedEffects returns the function's stored steps that the replay has not reached, and that
// have had an effect or may still have one. It omits those that a restart lets the replay pass over.
func unreachedEffects(f *Function) map[string]bool {
	names := map[string]bool{}
	for name, s := range f.History.Steps {
		expected := !s.Compensating && s.Check != runlog.CheckNothing
		if expected && s.Kind.HasEffect() && !s.Failed() && !f.names[name] {
			names[name] = true
		}
	}
	return names
}
