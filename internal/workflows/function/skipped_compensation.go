package function

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file keeps a cancelled run from ending without a compensation that it has not stored yet.
// If a deployment has added a step before one that is under way, the cancellation ends the function
// at the added step. It then never registers the compensation that follows the stored one.
//
// A cancelled run must not begin the added step, so it stalls. That is needless if the new code has
// removed the stored step, or does not undo it. A trial replay tells those cases apart.

var errTrialHangs = errors.New("the function hangs in a trial")

// findSkippedCompensation is called when the function has just failed, before that is stored. It makes the
// replay diverge if the function would have gone on to a stored step and its compensation without the cancellation.
func (c *replayCheck) findSkippedCompensation(ctx context.Context, f *Function, slow scheduler.Watchdog) error {
	// A replay of unchanged code leaves stored steps unreached only behind unstored ones. A strict
	// replay of changed code stalls in any case.
	mayHaveChanged := f.unreached.steps > 0 && !f.Def.StrictReplay && !passesUnstoredSteps(f)
	if f.History.Cancel == nil || !mayHaveChanged || f.Problem != nil {
		return nil
	}
	unseen := unseenEffects(f)
	if len(unseen) == 0 {
		return nil
	}
	step, err := compensatedWithoutCancellation(ctx, f, slow, unseen)
	if step != "" {
		c.mustStall(fmt.Sprintf("the cancellation would end the function before the stored step %q, which it must undo", step))
	}
	return err
}

// compensatedWithoutCancellation replays the function, in which the steps that are unfinished, or have failed since the
// cancellation, succeed with the zero value. It returns one of the given steps that a compensation then follows, or "".
// A trial that hangs, as it may with an invented result, finds none.
func compensatedWithoutCancellation(ctx context.Context, f *Function, slow scheduler.Watchdog, among map[string]bool) (step string, _ error) {
	h := f.copyOfHistory()
	maps.DeleteFunc(h.Steps, func(_ string, s *runlog.Step) bool { return s.Failed() && s.End.Order > h.Cancel.Order })
	invented := 0
	answer := func(b *scheduler.Branch) *runlog.Step {
		if b.Waiting.Name == "" || b.Compensating || invented == runlog.MaxSteps { // a loop may wait for another result
			return nil
		}
		invented++
		return zeroResult
	}
	limited := func(b *scheduler.Branch, seconds int) error {
		if seconds >= searchSeconds {
			return errTrialHangs
		}
		return slow(b, seconds)
	}
	err := f.try(ctx, h, limited, answer, func(trial *Function) {
		for _, c := range trial.compensations {
			if among[c.follows] {
				step = c.follows
				return
			}
		}
	})
	if errors.Is(err, errTrialHangs) {
		return "", nil
	}
	return step, err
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
