package runlog

import (
	"maps"
	"strings"
)

// This file says what a stored report of a divergence means for later replays.
//
// Releases up to 0.12.0 could report a divergence and let the run go on. No code reaches all steps of
// such a run, so the steps that its reports name stay excused from the check.

// Selector returns a function that reports whether the diverged replay has passed over a step, or has
// asked for it with another target or argument.
func (e *Diverged) Selector() func(*Step) bool {
	isReached, isChanged := e.Reached.Matcher(), e.Changed.Matcher()
	return func(s *Step) bool {
		wasStored := s.First().Order < e.Order || s.Begin != nil && s.Begin.Order < e.Order
		return wasStored && (!e.ListsChanges || !isReached(s.Step) || isChanged(s.Step))
	}
}

// hasCaused reports whether a stall is the result of this divergence. Either may be nil.
func (e *Diverged) hasCaused(stall *Stalled) bool {
	return e != nil && stall != nil && (e.Stalls || strings.Contains(ErrorText(stall.Error), e.Text))
}

// StallingDivergence returns the report of the divergence at which the run is stalled, or nil.
func (h *History) StallingDivergence() *Diverged {
	if !h.Divergence.hasCaused(h.Stall) {
		return nil
	}
	return h.Divergence
}

// IsChecked reports whether a replay must reach a stored step.
func (h *History) IsChecked(s *Step) bool {
	return s.Check != CheckNothing && h.excused[s.Step] == nil
}

// addDivergence excuses the steps of an older release's report, until the run turns out to stall at it.
func (h *History) addDivergence(e *Diverged) {
	h.Divergence = e
	if e.Stalls {
		return
	}
	if h.excused == nil {
		h.excused = map[string]*Diverged{}
	}
	differs := e.Selector()
	for name, s := range h.Steps {
		if h.excused[name] == nil && differs(s) {
			h.excused[name] = e
		}
	}
}

// withdrawExcuses is called when the run has stalled.
func (h *History) withdrawExcuses() {
	if report := h.StallingDivergence(); report != nil {
		maps.DeleteFunc(h.excused, func(_ string, by *Diverged) bool { return by == report })
	}
}

// joinFields returns the stored form of the names of some fields.
func joinFields(names []string) string { return strings.Join(names, "\n") }

func splitFields(stored string) []string {
	if stored == "" {
		return nil
	}
	return strings.Split(stored, "\n")
}

// A SkipRisk is what a cancelled run may lose if a skip passes over one of its steps. The
// cancellation may end the function at a new step, before it has got back to the stored one.
type SkipRisk int

// The risks.
const (
	NoRisk SkipRisk = iota
	// RiskUncompensated is that of a request whose result the function has not seen, so that an
	// OnFailure which follows it is not stored.
	RiskUncompensated
	// RiskUnfinished is that of the step at which a workflow.WithoutCancel waits.
	RiskUnfinished
)

// SkipRisks returns a function that gives the risk of passing over a step.
func (h *History) SkipRisks() func(*Step) SkipRisk {
	seenUpTo := h.PassedUpTo()
	return func(s *Step) SkipRisk {
		if h.Cancel == nil || s == nil || s.Compensating {
			return NoRisk
		}
		isUnseen := !s.Done() || s.Kind.IsRequest() && s.End.Order > seenUpTo
		hasUndo := h.Compensations[UndoName(s.Step)] != nil
		switch {
		case isUnseen && s.Shielded:
			return RiskUnfinished
		case isUnseen && s.Kind.IsRequest() && !s.Failed() && !hasUndo:
			return RiskUncompensated
		}
		return NoRisk
	}
}

// DefersCancel reports whether a cancelled run will execute new steps if its stalling divergence is
// skipped. It does so to get back to its compensations. Without a report that rules this out, any
// compensation counts.
func (h *History) DefersCancel() bool {
	report := h.StallingDivergence()
	return h.Cancel != nil && report != nil && !report.ObeysCancel && len(h.Compensations) > 0
}
