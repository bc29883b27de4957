package restart

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file marks the dropped steps that may have had an effect, and that keep their keys. If a
// deployment renames one of them, the marker makes the run diverge instead of repeating that effect.

// NoteChild records the own restart of a step's child, after its children have been noted. own has no
// history if the child is no longer stored.
func (p Plan) NoteChild(s *runlog.Step, own Plan) {
	p.childHasEffects[s] = own.History != nil && (own.Resumes || len(own.Kept()) > 0 || len(own.formerEvents(false)) > 0)
}

// renewsKey reports whether a dropped step gets a new key although its outcome may be unknown.
func (p Plan) renewsKey(s *runlog.Step) bool { return p.renews(s) || p.inDoubt(s) && p.Keys.renews(s) }

// unsettledSteps returns the dropped steps whose effects a step of another name could repeat. A child that
// goes on where it has failed is among them, unless it is known to keep no effect.
func (p Plan) unsettledSteps() map[*runlog.Step]bool {
	steps, whole := map[*runlog.Step]bool{}, p.WholeChildren()
	for _, s := range p.History.Steps {
		if s.Done() && p.repeatsUnknown(s) && !p.renewsKey(s) {
			steps[s] = true
		}
	}
	for _, s := range p.Children() {
		hasEffects, isNoted := p.childHasEffects[s]
		mayHaveEffects := hasEffects || !isNoted && !whole[s]
		if s.Done() && mayHaveEffects {
			steps[s] = true
		}
	}
	return steps
}

// staysUnsettled reports whether the marker of an earlier restart still applies, because the run has
// not attempted that step since.
func (p Plan) staysUnsettled(e *runlog.Former) bool {
	s := p.History.Steps[e.Step]
	wasNotBegun := p.dropped[s] && s.StoppedByRun() && s.Begin == nil && !s.MayHaveEffect()
	return e.Unknown && !p.undone && (s == nil || wasNotBegun)
}

// maxFormerSets bounds the stored copies of results, and the trial replays that check their markers.
// Further markers join the last set. They still protect their steps, but that set's results may not
// lead to them, and unchanged code then diverges.
const maxFormerSets = 8

// formerEvents returns the markers of the restarted run, and the dropped results that have led to them. If the
// restart changes the input, the former input is among those.
func (p Plan) formerEvents(changesInput bool) (events []runlog.Event) {
	h, sets := p.History, p.earlierSets()
	for _, set := range sets {
		p.addResults(set, never, changesInput) // an earlier restart may have kept any of these results
	}

	latest, last := runlog.FormerSet{}, 0 // last is the order at which the last marked step has begun
	for s := range p.unsettledSteps() {
		isMarked := func(set runlog.FormerSet) bool { return set[s.Step] != nil && set[s.Step].Unknown }
		if !slices.ContainsFunc(sets, isMarked) {
			latest[s.Step], last = h.FormerOf(s, true), max(last, beginning(s))
		}
	}
	if len(sets) >= maxFormerSets {
		addMarkers(sets[len(sets)-1], latest)
	} else if len(latest) > 0 {
		p.addResults(latest, last, changesInput)
		sets = append(sets, latest)
	}

	for i, set := range sets {
		for _, name := range sorting.Keys(set) {
			set[name].Set = i
			events = append(events, set[name])
		}
	}
	return events
}

// earlierSets returns copies of the sets of earlier restarts in which a marker still applies, oldest first.
func (p Plan) earlierSets() (sets []runlog.FormerSet) {
	for _, key := range sorting.Keys(p.History.Former) {
		set, hasMarker := runlog.FormerSet{}, false
		for name, e := range p.History.Former[key] {
			earlier := *e
			earlier.Unknown = p.staysUnsettled(e)
			set[name], hasMarker = &earlier, hasMarker || earlier.Unknown
		}
		if hasMarker {
			sets = append(sets, set)
		}
	}
	return sets
}

// addResults adds to a set the dropped results that were stored before an order, and the input if the
// restart changes it. It replaces nothing that the set already has.
func (p Plan) addResults(set runlog.FormerSet, before int, changesInput bool) {
	h := p.History
	for name, s := range h.Steps {
		if set[name] == nil && p.dropped[s] && s.Done() && !s.Compensating && s.End.Order < before {
			set[name] = h.FormerOf(s, false)
		}
	}
	if input := h.FormerInput(); changesInput && set[input.Step] == nil {
		set[input.Step] = input
	}
}

// addMarkers marks steps in a set. It keeps the set's own results, which have led to its other markers.
func addMarkers(set, markers runlog.FormerSet) {
	for name, e := range markers {
		if set[name] == nil {
			set[name] = e
		}
		set[name].Unknown = true
	}
}
