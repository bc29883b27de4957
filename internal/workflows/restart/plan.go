package restart

import (
	"cmp"
	"math"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file divides the steps of a run into those that a restart keeps and those that it drops. It
// rests on three invariants:
//
//   - No effect is under way, so the log says which steps have had one, and which were undone.
//   - Every undone step is dropped and gets a new key. No step that still owes its undo is dropped.
//   - No kept step depends on a dropped one.
//
// A plan that would have to guess what an OnFailure or a Finally has undone is refused; see refusal.go.

// never is an order after all events.
const never = math.MaxInt

// complete adds the decisions to a plan that has only its caller's request, or returns why that is refused.
func complete(p Plan) (Plan, error) {
	h := p.History
	if h.Status == runlog.StatusTerminated && !p.Chosen && !p.All {
		return Resume(h, false), nil
	}
	if err := p.checkStatus(); err != nil {
		return p, err
	}
	p.vouchedFrom, p.failedPages = never, map[*runlog.Step]bool{}
	switch {
	case p.from != nil:
		p.vouchedFrom = beginning(p.from)
	case p.Chosen:
		p.vouchedFrom = 0
	default:
		p.failedPages = failedSweeps(h)
	}
	p.unpaired = firstEndedUnpaired(h)
	p.compensated = slices.ContainsFunc(sorting.Keys(h.Compensations), func(name string) bool { return h.Steps[name].Done() })
	p.decide(causesOf(h))
	err := cmp.Or(p.checkInterrupted(), p.checkEffects())
	// The function's error wraps that of no step, so the last step that has failed may have been handled.
	// Keeping that failure repeats nothing.
	if isCauseUncertain := h.Failure != nil && h.Failure.Certainty == runlog.ByProximity; err != nil && isCauseUncertain {
		other := p
		other.decide(noStep)
		if other.checkInterrupted() == nil && other.checkEffects() == nil {
			return other, nil
		}
	}
	return p, err
}

func noStep(*runlog.Step) bool { return false }

// decide sets backTo and dropped. isCause selects the steps whose errors the function has returned.
func (p *Plan) decide(isCause func(*runlog.Step) bool) {
	origins, first := p.origins(isCause)
	if p.from != nil {
		origins = append(origins, p.from)
	}
	if !p.All {
		p.backTo = min(p.vouchedFrom, first)
	}
	p.divide(origins, isCause)
}

// beginning returns the order of a step's first event. All that has led to the step precedes it.
func beginning(s *runlog.Step) int {
	if s.Begin != nil {
		return s.Begin.Order
	}
	return s.First().Order
}

// firstEndedUnpaired returns the OnFailure or Finally that was registered first among those that have run, or nil.
func firstEndedUnpaired(h *runlog.History) (first *runlog.Registered) {
	for name, e := range h.Compensations {
		_, paired := e.Undoes()
		if !paired && h.Steps[name].Done() && (first == nil || e.Order < first.Order) {
			first = e
		}
	}
	return first
}

// origins returns the steps because of which the run must go back, and the order to which it must go.
// They are the undone steps, those whose errors the function has returned, and those that the
// cancellation has stopped.
func (p Plan) origins(isCause func(*runlog.Step) bool) (origins []*runlog.Step, first int) {
	h := p.History
	var stopped []*runlog.Step
	first = never
	for _, s := range h.Steps {
		failedAfterCancel := s.Failed() && !s.Shielded && h.Cancel != nil && s.End.Order > h.Cancel.Order
		switch {
		case h.Undone(s):
			origins, first = append(origins, s), min(first, beginning(s))
		case s.Compensating:
		case isCause(s), p.failedPages[s], failedAfterCancel:
			origins, first = append(origins, s), min(first, s.End.Order)
		case s.StoppedByRun() && h.Failure != nil:
			stopped = append(stopped, s)
		}
	}
	failedByItself := first == never // which has cancelled its other branches
	for _, s := range stopped {
		if failedByItself {
			first = min(first, s.End.Order)
		}
		if lostRace := s.End.Decided != 0; failedByItself || !lostRace {
			origins = append(origins, s)
		}
	}
	return origins, first
}

// divide drops the steps that have ended since backTo, except those that cannot depend on a dropped
// step. A request without an answer stays, so that it is applied once. The exception is a child that was
// told to stop, whose answer would be that cancellation.
func (p *Plan) divide(origins []*runlog.Step, isCause func(*runlog.Step) bool) {
	steps := p.History.SortedSteps()
	sorting.Func(steps, func(a, b *runlog.Step) int { return beginning(a) - beginning(b) })
	affected, lastCause := affectedItems(origins), endOfCauses(origins, isCause)
	dependencies := newDependencies(p.History, isCause)
	stopped := firstStops(origins)
	var failedPages endsByItem
	p.dropped, p.childHasEffects = map[*runlog.Step]bool{}, map[*runlog.Step]bool{}
	for _, s := range steps {
		if !s.Done() {
			p.dropped[s] = !s.Kind.IsRequest() || s.Cancelling != nil
			continue
		}
		mustRepeat := p.backTo == 0 || s == p.from || p.failedPages[s] || p.renews(s)
		// A wait or a failure beside a dropped step may be its timeout or its fallback. That is ruled out in
		// an item of Each that has no part in the restart, and for a wait that has outlasted all causes.
		inOtherItem := s.Item() != "" && !affected[s.Item()]
		// It is also ruled out in a WithoutCancel that has ended the step before its item was stopped.
		precedesStop := s.Shielded && s.End.Order < stopped[s.Item()]
		mayStay := inOtherItem || precedesStop || s.Succeeded() && (s.Kind.HasEffect() || s.End.Order > lastCause)
		// If several sweeps have failed the run, each keeps the items that have succeeded.
		followsSweep := failedPages.anyBefore(s) && !p.inFailedSweep(s)
		independent := mayStay && !dependencies.mayFollow(s) && !followsSweep
		p.dropped[s] = mustRepeat || s.End.Order >= p.backTo && !independent
		if p.failedPages[s] {
			failedPages.add(s)
		} else if p.dropped[s] {
			dependencies.add(s)
		}
	}
}

// firstStops returns, by the prefix of each item of Each, when the first of its origins has begun. That
// is 0 unless the run itself has stopped all of them.
func firstStops(origins []*runlog.Step) map[string]int {
	first := map[string]int{}
	for _, s := range origins {
		order := 0
		if s.StoppedByRun() {
			order = beginning(s)
		}
		for _, l := range levelsOf(s) {
			earlier, isKnown := first[l.item]
			if !isKnown || order < earlier {
				first[l.item] = order
			}
		}
	}
	return first
}

// endOfCauses returns when the last of the origins has ended, or never unless all of them are causes.
func endOfCauses(origins []*runlog.Step, isCause func(*runlog.Step) bool) (order int) {
	for _, s := range origins {
		if !isCause(s) {
			return never
		}
		order = max(order, s.End.Order)
	}
	return order
}

// renews reports whether a dropped step must take effect again, whatever its outcome was. That
// includes the steps of compensations, because their next execution undoes new work.
func (p Plan) renews(s *runlog.Step) bool {
	return p.undone || s.Compensating || p.History.Undone(s)
}

// WholeChildren returns the steps whose children must do all their work again, instead of going on
// where they have failed.
func (p Plan) WholeChildren() map[*runlog.Step]bool {
	whole := map[*runlog.Step]bool{}
	for _, s := range firstChildSteps(p.History) {
		follows := beginning(s) > p.vouchedFrom && (p.from == nil || !inOtherItems(s, p.from))
		whole[s] = s.Succeeded() || p.renews(s) || follows
	}
	return whole
}

// inDoubt reports whether only the caller can know if a step needs a new key. An OnFailure or a
// Finally may have undone any step. An undo is taken to undo only its own step, unless the caller
// names another in Keys, as when cancelling an order has also voided its charge.
func (p Plan) inDoubt(s *runlog.Step) bool {
	mayBeUndone := p.unpaired != nil || p.compensated && p.Keys.renews(s)
	return mayBeUndone && p.repeatsUnknown(s)
}

// repeatsUnknown reports whether the plan repeats a step that may have had an effect, and that no undo has
// reversed. An undo runs after any failure of a Step, but not after that of a call.
func (p Plan) repeatsUnknown(s *runlog.Step) bool {
	hasUndo := p.History.Compensations[runlog.UndoName(s.Step)] != nil
	isUnknownStep := s.Kind == runlog.KindStep && s.MayHaveEffect() && !outcomeKnown(s) && !hasUndo
	return p.dropped[s] && !p.renews(s) && (isUnknownStep || mayHaveNestedEffects(p.History, s))
}

// Doubts describes the steps whose keys the caller must choose, with a prefix before their names.
func (p Plan) Doubts(prefix string) (steps []RepeatedStep) {
	for _, s := range p.History.SortedSteps() {
		if p.inDoubt(s) {
			steps = append(steps, RepeatedStep{Step: s, Name: prefix + s.Step, Key: keyName(p.Keys.renews(s))})
		}
	}
	return steps
}

// DoubtsAsChild is Doubts for a child whose ancestor has run an OnFailure or a Finally. That may have undone any
// of its steps. They keep their keys, because the child's own restart does not learn of the caller's choice.
func (p Plan) DoubtsAsChild(prefix string) (steps []RepeatedStep) {
	for _, s := range p.History.SortedSteps() {
		if p.repeatsUnknown(s) {
			steps = append(steps, RepeatedStep{Step: s, Name: prefix + s.Step, Key: keyName(false)})
		}
	}
	return steps
}

// Warnings describes the steps that the caller should look at, with a prefix before their names. A
// repeated wait takes its old signal again, although that may answer a step which was undone. And
// the caller vouches for a step that is kept after an OnFailure or a Finally has run.
func (p Plan) Warnings(prefix string) (steps []RepeatedStep) {
	for _, s := range p.History.SortedSteps() {
		switch {
		case s.Signal != nil && p.Drops(s):
			steps = append(steps, RepeatedStep{Step: s, Name: prefix + s.Step, Warning: SignalPutBack})
		case p.unpaired != nil && p.keeps(s):
			steps = append(steps, RepeatedStep{Step: s, Name: prefix + s.Step, Warning: MayBeUndone})
		}
	}
	return steps
}
