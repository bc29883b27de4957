package runlog

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// This file describes pairs: the steps that have a workflow.Ctx.Undo, and their compensations.

// undoPrefix and the stored name of a step are the name of its undo.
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

// Owed returns the compensations that a failure would have to run, with the latest registration first.
func (h *History) Owed() (owed []*Registered) {
	for name, e := range h.Compensations {
		if h.Owes(e) && !h.IsDischarged(name) {
			owed = append(owed, e)
		}
	}
	sorting.Func(owed, func(a, b *Registered) int { return ByOrder(b, a) })
	return owed
}

// IsDischarged reports whether a compensation had ended before a restart, and has not been
// registered since; see [Reset].
func (h *History) IsDischarged(compensation string) bool {
	reset := h.Resets[compensation]
	return reset != nil && reset.Repeats > 0
}

// MayOwn reports whether a step can belong to a compensation's execution for the current failure.
// A step that precedes the failure is left over from before a restart. One that precedes the
// registration belongs to another compensation, which was under way when a deployment added this one.
func (h *History) MayOwn(e *Registered, s *Step) bool {
	began := s.First().Order
	return s.Compensating && h.Failure != nil && began > h.Failure.Order && began > e.Order
}

// UndoneBy returns the name of the step that each step of an undo helps to undo. It includes the
// ends of the undos, and leaves out the steps of OnFailure and Finally.
//
// The log does not name a step's compensation. But compensations run one after another, so a step
// belongs to the first that has ended since it began, or else to the one that is running.
func (h *History) UndoneBy() map[string]string {
	var ended, owed []*Registered
	for _, e := range h.Compensations {
		if h.Steps[e.Compensation].Done() {
			ended = append(ended, e)
		} else if h.Owes(e) {
			owed = append(owed, e)
		}
	}
	end := func(e *Registered) int { return h.Steps[e.Compensation].End.Order }
	sorting.Func(ended, func(a, b *Registered) int { return end(a) - end(b) })
	sorting.Func(owed, func(a, b *Registered) int { return ByOrder(b, a) })
	inOrder, passed := slices.Concat(ended, owed), 0
	undone := map[string]string{}
	for _, s := range h.SortedSteps() {
		for passed < len(ended) && end(ended[passed]) < s.First().Order {
			passed++
		}
		if !s.Compensating {
			continue
		}
		owner := h.Compensations[s.Step] // set if s is the end of a compensation
		for i := passed; owner == nil && i < len(inOrder); i++ {
			if h.MayOwn(inOrder[i], s) {
				owner = inOrder[i]
			}
		}
		if step, paired := cmp.Or(owner, new(Registered)).Undoes(); paired {
			undone[s.Step] = step
		}
	}
	return undone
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

// Outcome returns what is known of the effect of a stored step. The step counts as rejected only
// if its one attempt was refused for good. The refusal of a later attempt says nothing about an earlier
// one, whose reply may have been lost, and a timeout stays a timeout if the step marks it as permanent.
// A refusal that release 0.11.0 has stored is never Fresh, because an interrupted attempt may have preceded it.
func (s *Step) Outcome() entity.Outcome {
	if s.Succeeded() {
		return entity.Succeeded
	}
	onlyAttempt := s.Done() && s.Failures() == 0 && s.End.Fresh
	unanswered := errtree.IsAny(s.Err(), context.DeadlineExceeded, context.Canceled, entity.ErrTemporary, ErrInterrupted)
	if onlyAttempt && s.End.Permanent && !unanswered {
		return entity.Rejected
	}
	return entity.Unknown
}
