package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/entity"
)

// This file decides which steps a restart keeps. It changes nothing.

// A restartRequest says where a run is restarted. The zero value means at the step that has failed.
type restartRequest struct {
	From      string `cbor:"1,keyasint,omitempty"`
	Beginning bool   `cbor:"2,keyasint,omitempty"`
}

// A restart divides the steps of a run.
type restart struct {
	h       *history
	from    *step // nil if all steps are kept, or none
	all     bool  // none is kept
	undoing bool  // from is part of a compensation, so the run goes on failing
	// alsoFailed has the steps that have failed beside from, and are repeated with it.
	alsoFailed map[*step]bool
}

func planRestart(h *history, r restartRequest) (restart, error) {
	p := restart{h: h, all: r.Beginning}
	switch {
	case h.status == "":
		return p, ErrNotFound
	case r.Beginning:
		return p, nil
	case r.From != "":
		p.from = h.steps[r.From]
		if p.from == nil {
			return p, fmt.Errorf("%w: it has stored no step %.300q", ErrCannotRestart, r.From)
		}
	case h.status == Succeeded:
		return p, fmt.Errorf("%w: it has succeeded, so name the step to restart from", ErrCannotRestart)
	default:
		p.from = failedStep(h)
		p.alsoFailed = failedBeside(h, p.from)
	}
	p.undoing = p.from != nil && p.from.Compensating
	undone := p.undone()
	if undone == "" {
		return p, nil
	}
	advice := "its beginning"
	if earlier := p.earlier(); !earlier.all {
		advice = fmt.Sprintf("%q or an earlier step", earlier.from.Step)
	}
	return p, fmt.Errorf("%w: compensation %q has run, and may have undone a step that would be kept; restart from %s", ErrCannotRestart, undone, advice)
}

// earlier returns the latest restart before p that keeps no compensated step.
func (p restart) earlier() restart {
	const tries = 100 // each reads all steps
	candidates := slices.DeleteFunc(sortedSteps(p.h), func(s *step) bool { return !s.Kind.effect() || !s.done() || p.drops(s) })
	for _, s := range slices.Backward(candidates[:min(len(candidates), tries)]) {
		if other := (restart{h: p.h, from: s}); other.undone() == "" {
			return other
		}
	}
	return restart{h: p.h, all: true}
}

func sortedSteps(h *history) []*step {
	return slices.SortedFunc(maps.Values(h.steps), func(a, b *step) int { return a.first().order - b.first().order })
}

// failedStep returns the step that has made the function fail, or the first that a cancellation has
// stopped. It returns nil if there is none.
func failedStep(h *history) (failed *step) {
	for _, s := range sortedSteps(h) {
		switch {
		case s.Compensating || !s.done() || s.failure() == nil:
		case errors.Is(s.err(), ErrCancelled):
			if h.cancel != nil && s.last().order > h.cancel.order {
				return cmp.Or(failed, s)
			}
		case h.failure != nil && strings.Contains(errorText(h.failure.Error), errorText(s.failure())):
			failed = s
		}
	}
	if failed != nil || h.failure == nil {
		return failed
	}
	return lastIfFailed(h)
}

// failedBeside returns the last steps of the other items of an Each if they have failed, and the steps of
// other branches whose errors the function has also returned. from may be nil.
func failedBeside(h *history, from *step) map[*step]bool {
	failed, lastOfItem := map[*step]bool{}, map[string]*step{}
	if from == nil || h.failure == nil {
		return nil
	}
	for _, s := range sortedSteps(h) {
		switch {
		case s.Compensating || !s.done():
		case otherItems(s, from):
			lastOfItem[s.item()] = s
		case s.failure() != nil && s.last().At > from.began() && s.began() < from.last().At:
			failed[s] = strings.Contains(errorText(h.failure.Error), errorText(s.failure()))
		}
	}
	for _, s := range lastOfItem {
		failed[s] = s.failure() != nil
	}
	return failed
}

// otherItems reports whether two steps belong to different items of one Each, so that neither follows
// from the other.
func otherItems(a, b *step) bool {
	x, y := strings.Split(a.item(), "/"), strings.Split(b.item(), "/")
	isIndex := func(part string) bool { return part != "" && strings.Trim(part, "0123456789") == "" }
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return i > 0 && isIndex(x[i]) && isIndex(y[i])
		}
	}
	return false
}

// lastIfFailed returns the last step before the compensations, if that has failed.
func lastIfFailed(h *history) *step {
	for _, s := range slices.Backward(sortedSteps(h)) {
		switch {
		case s.Compensating || !s.done() || s.Kind == KindNow || errors.Is(s.err(), ErrCancelled):
		case s.failure() != nil:
			return s
		default:
			return nil
		}
	}
	return nil
}

// drops reports whether a step is forgotten, so that it is executed again. A request that is on its way
// stays, so that it is applied once. So does a step that ran beside the first dropped one, or for another
// item of its Each.
func (p restart) drops(s *step) bool {
	switch {
	case !s.done() && s.Kind.request():
		return s.Kind == KindChild && p.h.status == Terminated
	case p.all || s == p.from || p.alsoFailed[s] || s.Compensating && !p.undoing:
		return true
	case !s.done() && s.Kind == KindStep:
		return true // for a full set of attempts
	case p.from == nil:
		return p.stopped(s)
	case s.last().order < p.from.first().order:
		return p.stopped(s)
	case s.done() && errors.Is(s.err(), ErrCancelled):
		return true
	}
	return p.from.done() && !otherItems(s, p.from) && s.first().order > p.from.last().order && s.began() >= p.from.last().At
}

// stopped reports whether a step has ended because of the cancellation that the restart takes back.
func (p restart) stopped(s *step) bool {
	cancel := p.h.cancel
	return !p.undoing && cancel != nil && s.done() && s.last().order > cancel.order && errors.Is(s.err(), ErrCancelled)
}

// undone returns the name of a compensation that has run and may belong to a step that is kept. That is
// ruled out only if it was registered after a dropped step which follows all that are kept.
func (p restart) undone() string {
	var lastKept, firstDropped *step
	compensated := false
	for _, s := range sortedSteps(p.h) {
		compensated = compensated || s.Compensating
		switch {
		case s.Compensating || !s.Kind.effect() || !s.done():
		case !p.drops(s):
			if lastKept == nil || s.last().order > lastKept.last().order {
				lastKept = s
			}
		case firstDropped == nil:
			firstDropped = s
		}
	}
	if p.undoing || !compensated || lastKept == nil {
		return ""
	}
	follows := firstDropped != nil && firstDropped.first().order > lastKept.last().order && firstDropped.began() >= lastKept.last().At
	registered := slices.SortedFunc(maps.Values(p.h.compensations), byOrder)
	for i, e := range registered {
		// They run in reverse order, so one has begun once all later ones have ended.
		begun := i == len(registered)-1 || p.h.steps[registered[i+1].Compensation].done() || p.h.steps[e.Compensation].done()
		if begun && (!follows || e.order < firstDropped.last().order) {
			return e.Compensation
		}
	}
	return ""
}

// repeated returns the steps, calls and children that have succeeded, and that the restart executes again.
func (p restart) repeated() []StepInfo {
	return stepsOf(p.h.steps, func(s *step) bool {
		return s.done() && s.failure() == nil && s.Kind.effect() && s.Kind != KindDetach && s.Compensating == p.undoing && p.drops(s)
	})
}

// log returns the events of the restarted run, which has the given start.
func (p restart) log(start started) []event {
	h := p.h
	forgotten := map[event]bool{h.cancel: !p.undoing, h.failure: !p.undoing, h.progress: true}
	for _, e := range h.compensations {
		forgotten[e] = !p.undoing && (p.all || p.from != nil && e.order > p.from.first().order)
	}
	for _, s := range h.steps {
		forgotten[s.returned] = true // the function may still read that signal
	}
	for _, parent := range h.family.parents {
		forgotten[parent] = h.status.Finished() // it has had its answer
	}
	return without(h, start, forgotten, p.drops, true)
}

// without returns a log that lacks the forgotten entries and some steps. The signals that those have
// taken wait again. With newKeys, a dropped step whose outcome is known gets another idempotency key.
func without(h *history, start started, forgotten map[event]bool, drops func(*step) bool, newKeys bool) []event {
	var resets []event
	undone := undoneInAdvance(h)
	for _, s := range sortedSteps(h) {
		if !drops(s) {
			continue
		}
		for _, e := range s.events() {
			forgotten[e] = e != event(s.signal)
		}
		e := &reset{header: header{At: s.last().At}, Step: s.Step}
		if earlier := h.resets[e.Step]; earlier != nil {
			e.KeyChanges, forgotten[earlier] = earlier.KeyChanges, true
		}
		if newKeys && s.Kind == KindStep && (outcomeKnown(s) || undone[s]) {
			e.KeyChanges++
		}
		e.Succeeded = s.Kind == KindChild && s.done() && s.failure() == nil
		if e.KeyChanges > 0 || s.Kind == KindChild {
			resets = append(resets, e)
		}
	}
	log := rewritten(h, start, slices.DeleteFunc(needed(h), func(e event) bool { return forgotten[e] }))
	returned := h.status.Finished() && h.status != Terminated // so all its steps have ended
	if h.executions.unclean && !returned || h.executions.claim != nil && newKeys {
		log = append(log, &released{header: header{At: start.At}})
	}
	return relinked(append(log, resets...))
}

// undoneInAdvance returns the steps whose compensation was registered before them, and has run. Whatever
// their outcome was, it has been undone. A compensation between two steps belongs to the second only if
// that is interruptible.
func undoneInAdvance(h *history) map[*step]bool {
	undone, first := map[*step]bool{}, true
	ran := slices.DeleteFunc(slices.SortedFunc(maps.Values(h.compensations), byOrder), func(e *registered) bool {
		return e.Always || !h.steps[e.Compensation].done()
	})
	for _, s := range sortedSteps(h) {
		if s.Compensating || !s.Kind.effect() {
			continue
		}
		between := false
		for ; len(ran) > 0 && ran[0].order < s.first().order; ran = ran[1:] {
			between = true
		}
		undone[s] = between && (first || s.Interruptible)
		first = false
	}
	return undone
}

// outcomeKnown reports whether a step has succeeded, or was refused for good.
func outcomeKnown(s *step) bool {
	err := s.err()
	return s.done() && (err == nil || s.end.Permanent || entity.IsPermanent(err) && !errors.Is(err, ErrCancelled))
}
