package restart

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file lets a diverged run go on with the code that it has diverged from. It drops no step.
// It accepts only what the stored report has, because the code may have changed again since the
// operator has seen that report.

// A Skip is the difference that a stalled run is about to accept.
type Skip struct {
	history *runlog.History
	report  *runlog.Diverged
}

// NewSkip returns [runlog.ErrNotDiverged] unless a divergence has stalled the run.
func NewSkip(h *runlog.History) (Skip, error) {
	report := h.StallingDivergence()
	switch {
	case h.Status == "":
		return Skip{}, runlog.ErrNotFound
	case h.Status != runlog.StatusStalled:
		return Skip{}, runlog.ErrNotStalled
	case report == nil:
		return Skip{}, fmt.Errorf("%w; %s", runlog.ErrNotDiverged, stallAdvice(h))
	}
	return Skip{h, report}, nil
}

// Accepted describes the steps, the compensations and the fields in which the run differs from its code.
func (k Skip) Accepted() (all []RepeatedStep) {
	differs, isChanged := k.report.Selector(), k.report.Changed.Matcher()
	riskOf := k.history.SkipRisks()
	for _, s := range k.history.SortedSteps() {
		switch {
		case !differs(s) || !k.history.IsChecked(s) || s.Kind == runlog.KindNow:
		case isChanged(s.Step) && s.Kind == runlog.KindCompensation:
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: NotReplayed})
		case isChanged(s.Step):
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: Changed})
		case k.history.DefersCancel() && !s.Compensating && riskOf(s) != runlog.RiskUnfinished:
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: CancelDeferred})
		case riskOf(s) == runlog.RiskUncompensated:
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: MayStayUncompensated})
		case riskOf(s) == runlog.RiskUnfinished:
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: MayStayUnfinished})
		default:
			all = append(all, RepeatedStep{Step: s, Name: s.Step, Warning: PassedOver})
		}
	}
	for _, name := range k.history.Unsettled() {
		if isChanged(name) {
			all = append(all, RepeatedStep{Name: name, Warning: PassedOver})
		}
	}
	isUnregistered := k.report.Unregistered.Matcher()
	for _, e := range k.history.Owed() {
		if isUnregistered(e.Compensation) {
			all = append(all, RepeatedStep{Name: e.Compensation, Warning: NotRegistered})
		}
	}
	for _, field := range k.report.Fields {
		all = append(all, RepeatedStep{Name: field, Warning: FieldIgnored})
	}
	return all
}

// Log returns the events of the run that has accepted the difference.
func (k Skip) Log() []runlog.Event {
	h, start := k.history, *k.history.Start
	start.IgnoredFields = slices.Concat(start.IgnoredFields, k.report.Fields)
	isUnregistered, forgotten := k.report.Unregistered.Matcher(), map[runlog.Event]bool{}
	var waived []runlog.Event
	for _, e := range h.Owed() {
		if isUnregistered(e.Compensation) {
			forgotten[e] = true
			waived = append(waived, &runlog.Waived{Header: runlog.Header{At: h.Stall.At}, Compensation: e.Compensation, Always: e.Always})
		}
	}
	log := without(h, start, forgotten, false, noStep, nil)
	differs := k.report.Selector()
	runlog.UncheckSteps(log, func(name string) bool { return h.Steps[name] != nil && differs(h.Steps[name]) })
	k.settle(log)
	return withRetry(h, slices.Concat(log, waived, h.Sweeps.Events()))
}

// settle takes the markers from the dropped steps that the code passes over.
func (k Skip) settle(log []runlog.Event) {
	isPassedOver := k.report.Changed.Matcher()
	for _, e := range log {
		if former, ok := e.(*runlog.Former); ok && isPassedOver(former.Step) {
			former.Unknown = false
		}
	}
}
