package restart

import (
	"maps"
	"slices"
	"strings"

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

// formerEvents returns the markers of the restarted run, and the dropped results that have led to them. If the
// restart changes the input, the former input is among those.
func (p Plan) formerEvents(changesInput bool) []runlog.Event {
	h, unsettled := p.History, p.unsettledSteps()
	last := 0 // the order at which the last marked step has begun
	for s := range unsettled {
		last = max(last, beginning(s))
	}
	former := map[string]*runlog.Former{}
	for _, e := range h.Former {
		if p.staysUnsettled(e) {
			last = never // any result may have led to it
		}
	}
	for _, s := range h.Steps {
		mayLeadToOne := p.dropped[s] && s.Done() && !s.Compensating && s.End.Order < last
		if unsettled[s] || mayLeadToOne {
			former[s.Step] = h.FormerOf(s, unsettled[s])
		}
	}
	if changesInput && last > 0 {
		input := h.FormerInput()
		former[input.Step] = input
	}
	if last == never { // the results of the earlier restart are those that have led to its markers
		for name, e := range h.Former {
			earlier := *e
			earlier.Unknown = p.staysUnsettled(e) || unsettled[h.Steps[name]]
			former[name] = &earlier
		}
	}
	return runlog.AppendSet(nil, slices.SortedFunc(maps.Values(former), byName)...)
}

func byName(a, b *runlog.Former) int { return strings.Compare(a.Step, b.Step) }
