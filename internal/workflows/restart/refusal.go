package restart

import (
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file refuses the plans that could repeat an effect which remains, or keep one which is gone.
// Each error completes the sentence "the run ...", and says what to do instead.

// checkStatus returns an error unless a run with its status can go back as its caller has asked.
func (p Plan) checkStatus() error {
	h := p.History
	switch {
	case h.Status == runlog.StatusStalled && !p.Chosen:
		return errors.New("has not ended; " + stallAdvice(h))
	case h.Status != runlog.StatusStalled && !h.Status.Finished():
		return errors.New("has not ended; cancel it and let it end")
	case h.Status == runlog.StatusTerminated && !p.Chosen:
		return errors.New("was terminated; " + resumeAdvice)
	case p.from != nil && p.from.Compensating:
		return fmt.Errorf("cannot repeat step %q of a compensation; name a step of the function, or retry a stalled run", p.from.Step)
	case h.Status == runlog.StatusSucceeded && h.Family.Owned() && h.HasPairs():
		return errors.New("has steps with an Undo, and has succeeded as a child; it is repeated only after an Undo of its parent has undone it")
	}
	return nil
}

const resumeAdvice = "restart it without naming a step, and let it end"

func stallAdvice(h *runlog.History) string {
	if h.StallingDivergence() != nil {
		return "deploy code that fits it and use Retry, or accept the difference with Skip"
	}
	return "remove the cause of its stall, and use Retry"
}

// checkInterrupted has the conditions for a stalled or terminated run. Its function has not returned,
// so it may still need the dropped results to finish or to compensate a step.
func (p Plan) checkInterrupted() error {
	h := p.History
	state, advice := "was terminated", resumeAdvice
	if h.Status == runlog.StatusStalled {
		state, advice = "has not ended", stallAdvice(h)
	} else if h.Status != runlog.StatusTerminated {
		return nil
	}
	steps := h.SortedSteps()
	isUnderWay := func(s *runlog.Step) bool { return !s.Done() && s.Kind.HasEffect() }
	switch {
	case h.Failure != nil || slices.ContainsFunc(steps, func(s *runlog.Step) bool { return s.Compensating }):
		return fmt.Errorf("%s, and has begun its compensations; %s", state, advice)
	case h.Executions.Unclean || slices.ContainsFunc(steps, isUnderWay):
		return fmt.Errorf("%s, and a step may be under way; %s", state, advice)
	}
	for _, e := range h.Owed() {
		if p.forgets(e) {
			return fmt.Errorf("%s, and would lose its compensation %q; %s", state, e.Compensation, advice)
		}
	}
	return nil
}

// checkEffects returns an error if the plan repeats an effect that remains, or keeps one that may be gone.
func (p Plan) checkEffects() error {
	h := p.History
	steps := h.SortedSteps()
	for _, s := range steps {
		undo := h.Compensations[runlog.UndoName(s.Step)]
		switch {
		case !s.MayHaveEffect() || p.failedPages[s] || p.renews(s):
		case !p.dropped[s] && p.mayBeUndone(s):
			return fmt.Errorf("would keep step %q, which compensation %q may have undone; make a dry run from %s, and restart from there only if "+
				"the steps that it keeps were not undone, and those that it repeats were undone or may be repeated; otherwise name an earlier step",
				s.Step, p.unpaired.Compensation, p.startBeforeUnpaired(steps))
		case !p.dropped[s]:
		case undo != nil && h.Owes(undo):
			return fmt.Errorf("would repeat step %q, whose Undo has not run", s.Step)
		case s.Succeeded() && s.End.Order < p.vouchedFrom:
			first := slices.IndexFunc(steps, p.Drops)
			return fmt.Errorf("would repeat step %q, which has succeeded and has no Undo; if a dry run from %q repeats only steps that were undone or may be repeated, restart from there", s.Step, p.nameForFrom(steps[first]))
		}
	}
	return nil
}

// nameForFrom returns what the caller must pass to workflow.From to repeat a step as this plan would.
func (p Plan) nameForFrom(s *runlog.Step) string {
	for name, sweep := range p.History.Sweeps {
		if p.failedPages[s] && sweep.Page == s.Step {
			return name + FailuresSuffix
		}
	}
	return s.Step
}

// mayBeUndone reports whether an OnFailure or a Finally may have undone a step, without the caller
// vouching for it. By naming a step, the caller vouches for those that had ended before it. That counts
// only if those compensations were all registered after the named step began. One that was
// registered before may well belong to an earlier step.
func (p Plan) mayBeUndone(s *runlog.Step) bool {
	if p.unpaired == nil {
		return false
	}
	isVouchedFor := p.from != nil && p.unpaired.Order > p.vouchedFrom && s.Last().Order < p.vouchedFrom
	return !isVouchedFor
}

// startBeforeUnpaired describes the latest place from which a restart keeps no step that may be undone.
func (p Plan) startBeforeUnpaired(steps []*runlog.Step) string {
	var latest *runlog.Step
	for _, s := range steps {
		if s.Kind.HasEffect() && beginning(s) < p.unpaired.Order && (latest == nil || beginning(s) > beginning(latest)) {
			latest = s
		}
	}
	ranBeside := func(s *runlog.Step) bool {
		followsInSequence := beginning(s) > latest.Last().Order && !inOtherItems(s, latest)
		return s != latest && !s.Compensating && s.MayHaveEffect() && s.Last().Order > beginning(latest) && !followsInSequence
	}
	if latest == nil || slices.ContainsFunc(steps, ranBeside) {
		return "the beginning"
	}
	return fmt.Sprintf("%q", latest.Step)
}
