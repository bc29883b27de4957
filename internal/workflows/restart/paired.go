package restart

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file plans the restart of a run whose steps have undos. It rests on three invariants:
//
//   - The function has returned, so no step is under way, and the log says which steps were undone.
//   - Every undone step is dropped and gets a new key. No step that still owes its undo is dropped.
//   - Every kept step has begun before any dropped step has ended, and so depends on none. A replay
//     reaches all kept steps at once, and StrictReplay goes on checking them.
//
// The function of a terminated run has not returned, so that run can only be resumed as it was.

// never is an order after all events.
const never = math.MaxInt

// A pairedPlan holds the decisions of a [Plan] for such a run.
type pairedPlan struct {
	h       *runlog.History
	resumes bool // it only takes back a termination
	undone  bool // an ancestor's undo has undone the whole run

	from        *runlog.Step // that the caller has named, or nil
	vouchedFrom int          // the caller accepts repeats of the steps that have ended since this order
	backTo      int          // the order to which the run goes back
	dropped     map[*runlog.Step]bool
	// failedPages end the sweeps whose items have failed the run. Repeating one retries only those items.
	failedPages map[*runlog.Step]bool
	// unpaired names an OnFailure or Finally that has run, or is "". It may have undone any step.
	unpaired string
	// compensated means that a compensation of any kind has run. Otherwise nothing was undone.
	compensated bool
}

// Resume plans that a terminated run goes on where it was, with its cancellation, its failure and
// the keys of its steps. Its entity must resume the children that it was waiting for.
func Resume(h *runlog.History) Plan {
	return Plan{History: h, paired: &pairedPlan{h: h, resumes: true}}
}

// Repetition plans that a child does all its work again. undone means that an ancestor's undo has
// undone that work, and vouched that the parent's restart has accepted repeats.
func Repetition(h *runlog.History, undone, vouched bool) (Plan, error) {
	p := Plan{History: h, All: true}
	switch {
	case undone:
		p.paired = &pairedPlan{h: h, undone: true}
		p.paired.divide()
	case h.Start.HadPairs:
		return p, errors.New("has continued after steps with an Undo, and would repeat them although they were not undone")
	case h.HasPairs():
		p.Chosen = vouched
		return planPaired(p)
	}
	return p, nil
}

// planPaired completes a plan that has only its caller's request, or returns why it is refused.
func planPaired(p Plan) (Plan, error) {
	h := p.History
	terminated := h.Status == runlog.StatusTerminated
	switch {
	case !h.Status.Finished():
		return p, errors.New("has steps with an Undo, and has not ended; retry it if it is stalled, or cancel it and let it end")
	case terminated && (p.Chosen || p.All):
		return p, errors.New("has steps with an Undo, and was terminated; restart it without naming a step, and let it end")
	case terminated:
		return Resume(h), nil
	case p.Undoing:
		return p, fmt.Errorf("has steps with an Undo, so it cannot repeat step %q of a compensation", p.from.Step)
	case h.Status == runlog.StatusSucceeded && h.Family.Owned():
		return p, errors.New("has steps with an Undo, and has succeeded as a child; it is repeated only after an Undo of its parent has undone it")
	}
	paired := &pairedPlan{h: h, from: p.from, vouchedFrom: never, unpaired: endedUnpaired(h), failedPages: map[*runlog.Step]bool{}}
	paired.compensated = slices.ContainsFunc(sorting.Keys(h.Compensations), func(name string) bool { return h.Steps[name].Done() })
	if p.from != nil {
		paired.vouchedFrom = beginning(p.from)
	} else if p.Chosen {
		paired.vouchedFrom = 0
	} else {
		pages, _ := failedSweeps(h)
		for _, page := range pages {
			paired.failedPages[page] = true
		}
	}
	if !p.All {
		paired.backTo = min(paired.vouchedFrom, paired.firstToRepeat())
	}
	paired.divide()
	p.paired, p.alsoFailed = paired, paired.failedPages
	return p, paired.check()
}

// beginning returns the order of a step's first event. All that has led to the step precedes it.
func beginning(s *runlog.Step) int {
	if s.Begin != nil {
		return s.Begin.Order
	}
	return s.First().Order
}

// endedUnpaired returns the name of an OnFailure or Finally that has run, or "".
func endedUnpaired(h *runlog.History) string {
	for _, name := range sorting.Keys(h.Compensations) {
		if _, paired := h.Compensations[name].Undoes(); !paired && h.Steps[name].Done() {
			return name
		}
	}
	return ""
}

// firstToRepeat returns the order at which the first undone step has begun. If the cancellation or
// an error that the function has returned is earlier, it returns the order of that.
func (p *pairedPlan) firstToRepeat() int {
	h, first, firstStopped := p.h, never, never
	if h.Cancel != nil {
		first = h.Cancel.Order
	}
	isCause := cmp.Or(h.Failure, new(runlog.Failing)).Causes.Matcher()
	for name, s := range h.Steps {
		switch {
		case h.Undone(s):
			first = min(first, beginning(s))
		case s.Failed() && isCause(name), p.failedPages[s]:
			first = min(first, s.End.Order)
		case s.StoppedByRun() && h.Failure != nil:
			firstStopped = min(firstStopped, s.End.Order)
		}
	}
	if first == never { // the function has failed by itself, which has cancelled its other branches
		return firstStopped
	}
	return first
}

// divide drops the steps that have ended since backTo, except the successes that only ran beside
// the dropped ones. A request without an answer stays, so that it is applied once.
func (p *pairedPlan) divide() {
	steps := p.h.SortedSteps()
	sorting.Func(steps, func(a, b *runlog.Step) int { return beginning(a) - beginning(b) })
	p.dropped = map[*runlog.Step]bool{}
	firstEnd := never // of a dropped step
	for _, s := range steps {
		mustRepeat := p.backTo == 0 || s == p.from || p.failedPages[s] || p.renews(s)
		independent := s.Succeeded() && s.Kind.HasEffect() && beginning(s) < firstEnd
		switch {
		case !s.Done():
			p.dropped[s] = !s.Kind.IsRequest()
		case mustRepeat || s.End.Order >= p.backTo && !independent:
			p.dropped[s] = true
			firstEnd = min(firstEnd, s.End.Order)
		}
	}
}

// renews reports whether a dropped step must take effect again, whatever its outcome was. That
// includes the steps of compensations, because their next execution undoes new work.
func (p *pairedPlan) renews(s *runlog.Step) bool {
	return p.undone || s.Compensating || p.h.Undone(s)
}

// check returns an error if the plan repeats an effect that remains, or keeps one that may be gone.
func (p *pairedPlan) check() error {
	steps := p.h.SortedSteps()
	for _, s := range steps {
		undo := p.h.Compensations[runlog.UndoName(s.Step)]
		switch {
		case !s.MayHaveEffect() || p.failedPages[s] || p.renews(s):
		case !p.dropped[s] && p.unpaired != "":
			return fmt.Errorf("would keep step %q, which compensation %q may have undone; if that step and the later ones may be repeated, restart from the beginning", s.Step, p.unpaired)
		case !p.dropped[s]:
		case undo != nil && p.h.Owes(undo):
			return fmt.Errorf("would repeat step %q, whose Undo has not run", s.Step)
		case s.Succeeded() && s.End.Order < p.vouchedFrom:
			first := slices.IndexFunc(steps, func(s *runlog.Step) bool { return p.dropped[s] })
			return fmt.Errorf("would repeat step %q, which has succeeded and has no Undo; if a dry run from %q repeats only steps that were undone or may be repeated, restart from there", s.Step, steps[first].Step)
		}
	}
	return nil
}

// wholeChildren implements [Plan.WholeChildren].
func (p *pairedPlan) wholeChildren() map[*runlog.Step]bool {
	whole := map[*runlog.Step]bool{}
	for _, s := range firstChildSteps(p.h) {
		whole[s] = s.Succeeded() || p.renews(s) || beginning(s) > p.vouchedFrom
	}
	return whole
}

// inDoubt reports whether only the caller can know if a step needs a new key. An OnFailure or a
// Finally may have undone any step. An undo is taken to undo only its own step, unless the caller
// names another in keys, as when cancelling an order has also voided its charge.
func (p *pairedPlan) inDoubt(s *runlog.Step, keys *KeyChoice) bool {
	mayBeUndone := p.unpaired != "" || p.compensated && keys.renews(s)
	unknown := s.Kind == runlog.KindStep && s.MayHaveEffect() && !outcomeKnown(s)
	hasUndo := p.h.Compensations[runlog.UndoName(s.Step)] != nil
	return mayBeUndone && p.dropped[s] && unknown && !hasUndo && !s.Compensating
}

// doubts implements [Plan.Doubts].
func (p *pairedPlan) doubts(prefix string, keys *KeyChoice) (steps []RepeatedStep) {
	for _, s := range p.h.SortedSteps() {
		if p.inDoubt(s, keys) {
			steps = append(steps, RepeatedStep{Step: s, Name: prefix + s.Step, Key: keyName(keys.renews(s))})
		}
	}
	return steps
}

// Signals returns the waits whose signals the restart puts back, with a prefix before their names.
// A repeated wait takes its old signal again, although that may answer a step which was undone.
// It returns nothing for a run without undos, whose preview must not change.
func (p Plan) Signals(prefix string) (waits []RepeatedStep) {
	if !p.Paired() {
		return nil
	}
	for _, s := range p.History.SortedSteps() {
		if s.Signal != nil && p.Drops(s) {
			waits = append(waits, RepeatedStep{Step: s, Name: prefix + s.Step, Warning: SignalPutBack})
		}
	}
	return waits
}

// log implements [Plan.Log].
func (p *pairedPlan) log(start runlog.Started, keys *KeyChoice) []runlog.Event {
	children := p.wholeChildren()
	drops := func(s *runlog.Step) bool { return p.dropped[s] }
	return without(p.h, start, p.forgotten(), false, drops, func(s *runlog.Step, e *runlog.Reset) (changed bool) {
		whole, isChild := children[s]
		newKey := p.renews(s) || outcomeKnown(s) || p.inDoubt(s, keys) && keys.renews(s)
		switch {
		case s.Kind == runlog.KindStep && newKey:
			e.KeyChanges++
		case s.Kind == runlog.KindDetach && s.Succeeded():
			e.Repeats, e.Detached = e.Repeats+1, true
		case s.Kind == runlog.KindChild && s.Succeeded() && p.renews(s):
			e.Repeats, e.KeyChanges, e.Whole = e.Repeats+1, e.KeyChanges+1, whole
		case isChild:
			e.Repeats, e.Whole = e.Repeats+1, whole
		default:
			return false
		}
		return true
	})
}

// forgotten returns the events that the new log lacks, apart from those of the dropped steps.
func (p *pairedPlan) forgotten() map[runlog.Event]bool {
	h, forgotten := p.h, map[runlog.Event]bool{}
	for _, parent := range h.Family.Parents { // it has had its answer
		forgotten[parent] = true
	}
	if p.resumes {
		return forgotten
	}
	for _, e := range h.Log {
		switch e := e.(type) {
		case *runlog.Cancelled, *runlog.Failing, *runlog.Progressed, *runlog.Returned, *runlog.Dropped, *runlog.Queued, *runlog.Detached:
			forgotten[e] = true
		case *runlog.Registered:
			forgotten[e] = e.Order > p.backTo || h.Steps[e.Compensation].Done()
			if step, paired := e.Undoes(); paired {
				forgotten[e] = h.Steps[step] == nil || p.dropped[h.Steps[step]]
			}
		}
	}
	return forgotten
}
