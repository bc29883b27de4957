package runlog

import "strings"

// This file describes pairs: the steps that have a workflow.Ctx.Undo, and their compensations.

// undoPrefix and the stored name of a step are the name of its undo. The pair is part of the name,
// and not a field, so that it survives if release 0.10.0 rewrites the log.
const undoPrefix = "troupe.undo "

// UndoName returns the name under which the undo of a step is registered and its end is stored.
func UndoName(step string) string { return undoPrefix + step }

// Undoes returns the step of an undo. It reports false for OnFailure and Finally.
func (e *Registered) Undoes() (step string, paired bool) {
	return strings.CutPrefix(e.Compensation, undoPrefix)
}

// HasPairs reports whether the current turn has stored an undo.
func (h *History) HasPairs() bool {
	for _, e := range h.Compensations {
		if _, paired := e.Undoes(); paired {
			return true
		}
	}
	return false
}

// Undone reports whether the undo of a step has run to its end.
func (h *History) Undone(s *Step) bool { return h.Steps[UndoName(s.Step)].Done() }

// Owes reports whether a failure would have to run a compensation. It has not ended and, if it is
// an undo, its step may have had an effect.
func (h *History) Owes(e *Registered) bool {
	step, paired := e.Undoes()
	s := h.Steps[step]
	switch {
	case h.Steps[e.Compensation].Done():
		return false
	case !paired:
		return true
	}
	rolledBack := e.Atomic && s.Failed()
	return s.MayHaveEffect() && !rolledBack
}

// MayOwn reports whether a step can belong to a compensation's execution for the current failure.
// A step that precedes the failure is left over from before a restart. One that precedes the
// registration belongs to another compensation, which was under way when a deployment added this one.
func (h *History) MayOwn(e *Registered, s *Step) bool {
	began := s.First().Order
	return s.Compensating && h.Failure != nil && began > h.Failure.Order && began > e.Order
}

// MayHaveEffect reports whether a Step has begun, or a request was sent and has not failed.
func (s *Step) MayHaveEffect() bool {
	switch {
	case s == nil || !s.Kind.HasEffect():
		return false
	case !s.Failed():
		return true
	}
	return s.Kind == KindStep && (s.Begin != nil || s.Failures() > 0 || s.End.Attempt > 0)
}
