package function

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
	"github.com/troupe-go/troupe/wire"
)

// This file gets a cancelled run back to a step that was under way at a deployment, if the new code
// has added steps before it. The cancellation would end the function at the first added step, so it
// would never register the compensation that follows the stored one.
//
// The history cannot tell an added step from one that replaces the stored step, and a cancelled run
// must not execute a replacement. So trial replays look ahead, and only the steps that lead them to
// such a compensation are executed. If they find none, the cancellation applies as usual.

// cancelledResult lets a step fail in a trial as if it were cancelled. It is never changed.
var cancelledResult = &runlog.Step{End: &runlog.Ended{Error: wire.AppendError(nil, runlog.ErrCancelled)}}

var errTrialHangs = errors.New("the function hangs in a trial")

// A detour is the way from the added steps of a cancelled replay to its stored ones. The zero value
// means that no search was needed so far.
type detour struct {
	foreseen map[string]bool // the steps at which the last search has blocked; nil before the first
	goals    map[string]bool // stored steps that a compensation follows, and that the cancellation would cut off
	spared   map[string]bool // the Steps and Calls on the way to a goal, which no cancellation stops
}

// update is called before the function's waits are decided. It searches once, and again only if
// there are goals and a real result has led to a step that the last search has not foreseen.
func (d *detour) update(ctx context.Context, f *Function, slow scheduler.Watchdog) (err error) {
	h := f.History
	cancelling := h.Cancel != nil && h.Failure == nil
	// A replay of unchanged code leaves stored steps unreached only behind unstored ones. A strict
	// replay of changed code stalls in any case.
	mayHaveChanged := cancelling && f.unreached.steps > 0 && !f.Def.StrictReplay && !passesUnstoredSteps(f)
	unforeseen := func(b *scheduler.Branch) bool {
		return b.Waiting != nil && b.Waiting.Name != "" && !b.Compensating && !d.foreseen[b.Waiting.Name]
	}
	switch {
	case !mayHaveChanged:
		d.spared = nil
	case d.foreseen == nil, len(d.goals) > 0 && slices.ContainsFunc(f.Active, unforeseen):
		*d, err = findDetour(ctx, f, slow)
	}
	return err
}

// check is called when the function has returned. It makes the replay diverge if the cancellation has
// kept it from a goal, as it does by ending an added wait.
func (d *detour) check(f *Function) {
	for _, name := range sorting.Keys(d.goals) {
		if f.sawCancel && !f.names[name] {
			f.check.mustStall(cutOff(name))
			return
		}
	}
}

func cutOff(goal string) string {
	return fmt.Sprintf("the cancellation would end the function before the stored step %q, which it must undo", goal)
}

// findDetour compares a trial in which the new steps are cancelled with one in which they succeed.
func findDetour(ctx context.Context, f *Function, slow scheduler.Watchdog) (detour, error) {
	d := detour{foreseen: map[string]bool{}, goals: map[string]bool{}, spared: map[string]bool{}}
	unseen := unseenEffects(f)
	if len(unseen) == 0 {
		return d, nil
	}
	anyway, err := compensationsAfter(ctx, f, slow, unseen, cancelledResult, map[string]bool{})
	if err != nil || len(anyway) == len(unseen) {
		return d, err
	}
	ways, err := compensationsAfter(ctx, f, slow, unseen, zeroResult, d.foreseen)
	visited := map[*scheduler.Trail]bool{}
	for _, name := range sorting.Keys(ways) {
		if _, reached := anyway[name]; reached {
			continue
		}
		d.goals[name] = true
		ways[name].Visit(visited, func(step string) {
			// A running child may take as long as a wait, so it is not spared. Once it has
			// ended as cancelled, no later replay could find the goal.
			if s := f.History.Steps[step]; s != nil && s.Kind == runlog.KindChild {
				f.check.mustStall(cutOff(name))
			}
			d.spared[step] = true
		})
	}
	return d, err
}

// compensationsAfter replays the function, in which the unseen steps succeed and the other unfinished
// ones get the given result. It returns the unseen steps that a compensation follows, each with the
// unfinished effects before it, and adds the steps at which it has blocked to foreseen.
// A trial that hangs, as it may with an invented result, finds nothing.
func compensationsAfter(ctx context.Context, f *Function, slow scheduler.Watchdog, unseen map[string]bool, result *runlog.Step, foreseen map[string]bool) (map[string]*scheduler.Trail, error) {
	answer := func(b *scheduler.Branch) *runlog.Step {
		o := b.Waiting
		if o.Name == "" || b.Compensating || len(foreseen) >= runlog.MaxSteps { // a loop may wait for another result
			return nil
		}
		foreseen[o.Name] = true
		if unseen[o.Name] {
			return zeroResult
		}
		newChild := o.Kind == runlog.KindChild && f.History.Steps[o.Name] == nil // it is cancelled like a wait
		if o.Kind.HasEffect() && !newChild {
			b.Added = b.Added.Then(o.Name)
		}
		return result
	}
	limited := func(b *scheduler.Branch, seconds int) error {
		if seconds >= searchSeconds {
			return errTrialHangs
		}
		return slow(b, seconds)
	}
	ways := map[string]*scheduler.Trail{}
	err := f.try(ctx, f.copyOfHistory(), limited, answer, func(trial *Function) {
		for _, c := range trial.compensations {
			isStored := f.unreached.compensations[c.name] != nil // catchingUp waits for those
			if unseen[c.follows] && !isStored {
				ways[c.follows] = c.added
			}
		}
	})
	if errors.Is(err, errTrialHangs) {
		return nil, nil
	}
	return ways, err
}

// unseenEffects returns the stored steps that the replay has not reached, that may have an effect, and
// whose success the earlier code has not seen. Otherwise it would have stored their compensations
// with its next step. It omits the steps that a restart lets the replay pass over, and running
// children, which are cancelled when the run ends.
func unseenEffects(f *Function) map[string]bool {
	var unreached []*runlog.Step
	seenUpTo := 0
	for name, s := range f.History.Steps {
		if !f.names[name] && !s.Compensating && s.Check != runlog.CheckNothing {
			unreached, seenUpTo = append(unreached, s), max(seenUpTo, s.First().Order)
		}
	}
	names := map[string]bool{}
	for _, s := range unreached {
		underWay := !s.Done() && s.Kind != runlog.KindChild
		if s.Kind.HasEffect() && (underWay || s.Succeeded() && s.End.Order > seenUpTo) {
			names[s.Step] = true
		}
	}
	return names
}
