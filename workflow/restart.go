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
	from    *step      // nil if all steps are kept, or none
	all     bool       // none is kept
	undoing bool       // from is part of a compensation, so the run goes on failing
	chosen  bool       // its caller has said where
	rewound bool       // it is that of a child, and goes back before compensated steps
	reopens string     // the sweep whose failures are repeated, from its last page
	keys    *keyChoice // nil unless its caller has chosen
	// alsoFailed has the other steps whose errors the function has returned. They are repeated too.
	alsoFailed map[*step]bool
	// dependents has the steps that may depend on those failures. If it is nil, all later ones may.
	dependents map[stepDigest]bool
}

func planRestart(h *history, r restartRequest) (p restart, err error) {
	p = restart{h: h, all: r.Beginning, chosen: r != restartRequest{}}
	switch {
	case h.status == "":
		return p, ErrNotFound
	case r.Beginning:
		return p, nil
	case r.From != "":
		p.from = h.steps[r.From]
		if name := strings.TrimSuffix(r.From, failuresSuffix); p.from == nil && h.sweeps[name] != nil {
			p.from, p.reopens = h.steps[h.sweeps[name].Page], name
		}
		if p.from == nil {
			return p, fmt.Errorf("%w: it has stored no step %.300q", ErrCannotRestart, r.From)
		}
		p.undoing = p.from.Compensating
	case h.status == Succeeded:
		return p, fmt.Errorf("%w: it has succeeded, so name the step to restart from", ErrCannotRestart)
	default:
		p, err = fromFailure(h)
		if err != nil {
			return p, fmt.Errorf("%w: it %w", ErrCannotRestart, err)
		}
	}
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

// planResumption plans the restart of a child that has failed or was stopped: where that happened, or else before
// the steps that it has compensated.
func planResumption(h *history) (restart, error) {
	p, err := fromFailure(h)
	if err == nil && p.undone() != "" {
		p = p.earlier()
		p.rewound = true
	}
	return p, err
}

// fromFailure plans a restart from the steps that have made the function fail, or from the first that a
// cancellation has stopped. A cause that is not certain never has a successful step repeated.
func fromFailure(h *history) (restart, error) {
	failed, found := causesOfFailure(h)
	p := fromCauses(h, failed)
	if found == byIdentity || !failed[p.from] || len(p.repeated()) == 0 {
		return p, nil
	}
	if found == byProximity {
		return fromCauses(h, nil), nil
	}
	return p, fmt.Errorf("may have failed because of step %q or for another reason, and a restart from there repeats step %q, which has succeeded; name the step to restart from",
		p.from.Step, p.repeated()[0].Name)
}

func fromCauses(h *history, failed map[*step]bool) restart {
	p := restart{h: h, alsoFailed: failed}
	for _, s := range sortedSteps(h) {
		if !s.Compensating && p.stopped(s) {
			p.from = cmp.Or(p.from, s)
			break
		} else if failed[s] {
			p.from = s
		}
	}
	if failed[p.from] && h.failure.Certainty != unrecorded {
		p.dependents = digestSet(h.failure.Dependents)
	}
	return p
}

// causesOfFailure returns the steps whose errors the function has returned, apart from those that the run itself
// has cancelled.
func causesOfFailure(h *history) (map[*step]bool, certainty) {
	if h.failure == nil {
		return nil, byIdentity
	} else if h.failure.Certainty == unrecorded {
		return guessCauses(h)
	}
	recorded, failed := digestSet(h.failure.Causes), map[*step]bool{}
	for name, s := range h.steps {
		if s.failed() && !s.stoppedByRun() && recorded[digestOfStep(name)] {
			failed[s] = true
		}
	}
	return failed, h.failure.Certainty
}

// guessCauses is causesOfFailure for a run that release 0.4.0 has stored, of which only the errors' texts are known.
func guessCauses(h *history) (map[*step]bool, certainty) {
	var last *step
	failed, text := map[*step]bool{}, errorText(h.failure.Error)
	for _, s := range sortedSteps(h) {
		if s.Compensating || !s.done() || s.Kind == KindNow || s.wasCancelled() {
			continue
		}
		last = s
		if s.failed() && strings.Contains(text, errorText(s.failure())) {
			failed[s] = true
		}
	}
	if len(failed) == 0 && last.failed() {
		return map[*step]bool{last: true}, byProximity
	}
	latest := fromCauses(h, failed).from
	maps.DeleteFunc(failed, func(s *step, _ bool) bool { // the function has handled it, and gone on
		return s != latest && s.end.At <= latest.began() && !otherItems(s, latest)
	})
	return failed, unrecorded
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

// drops reports whether a step is forgotten, so that it is executed again. A call that is on its way stays, so
// that it is applied once. So does a step that ran beside the first dropped one, or for another item of its Each.
func (p restart) drops(s *step) bool {
	switch {
	case !s.done() && s.Kind == KindChild:
		told := p.h.status == Terminated || s.cancelling != nil && !p.undoing // to stop, so its result is not its own
		return told || s == p.from || p.follows(s)
	case !s.done() && s.Kind.request():
		return false
	case p.all || s == p.from || p.alsoFailed[s] || s.Compensating && !p.undoing:
		return true
	case !s.done() && s.Kind == KindStep:
		return true // for a full set of attempts
	case p.from == nil:
		return p.stopped(s) || p.outlived(s)
	case s.last().order < p.from.first().order:
		return p.stopped(s)
	}
	return s.wasCancelled() || p.follows(s)
}

// follows reports whether a step may depend on the result of one that is repeated.
func (p restart) follows(s *step) bool {
	if p.all || !p.from.done() {
		return p.all
	}
	later := s.first().order > p.from.end.order && s.began() >= p.from.end.At
	independent := otherItems(s, p.from) || p.dependents != nil && !p.dependents[digestOfStep(s.Step)]
	return later && !independent
}

// stopped reports whether a step has ended because of the cancellation that the restart takes back.
func (p restart) stopped(s *step) bool {
	cancel := p.h.cancel
	return !p.undoing && cancel != nil && s.wasCancelled() && s.end.order > cancel.order
}

// outlived reports whether a step may have been cancelled because the function had failed. If its branch had lost
// a race instead, it is cancelled again.
func (p restart) outlived(s *step) bool {
	return p.h.failure != nil && s.stoppedByRun() && s.end.Decided == 0
}

// cancels reports whether the restart cancels the child of a step.
func (p restart) cancels(s *step) bool {
	running := s.Kind == KindChild && !s.done() && s.cancelling == nil && p.h.status != Terminated
	return running && p.drops(s)
}

// children returns the steps whose children the restart repeats.
func (p restart) children() []*step {
	return slices.DeleteFunc(firstChildSteps(p.h), func(s *step) bool {
		refused := errors.Is(s.err(), ErrOtherInput) || errors.Is(s.err(), ErrFull) // so it had nothing to do with that run
		return refused || s.Compensating != p.undoing || !p.drops(s)
	})
}

// firstChildSteps returns the first step that has asked for each child. A later one has only read its result.
func firstChildSteps(h *history) []*step {
	asked := map[[2]string]bool{}
	return slices.DeleteFunc(sortedSteps(h), func(s *step) bool {
		child := [2]string{s.call().Type, s.call().ID}
		later := asked[child] && s.succeeded()
		asked[child] = asked[child] || s.Kind == KindChild
		return s.Kind != KindChild || s.begin == nil || later
	})
}

// undone returns the name of a compensation that has run and may belong to a step that is kept. That is
// ruled out only if it was registered after a dropped step which follows all that are kept.
func (p restart) undone() string {
	var lastKept, firstDropped *step
	// The first step of a compensation may be running, and is stored only when it ends.
	compensated := p.h.failure != nil && (p.h.executions.claim != nil || p.h.executions.unclean)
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

// repeats reports whether a step, a call or a child has succeeded, and is executed again.
func (p restart) repeats(s *step) bool {
	return s.succeeded() && s.Kind.effect() && s.Kind != KindDetach && s.Compensating == p.undoing && p.drops(s)
}

func (p restart) repeated() []StepInfo { return stepsOf(p.h.steps, p.repeats) }

// uncompensated returns a step that is repeated although no compensation was registered next to it, or nil.
func (p restart) uncompensated() *step {
	inAdvance := undoneInAdvance(p.h)
	effects := slices.DeleteFunc(sortedSteps(p.h), func(s *step) bool { return s.Compensating || !s.Kind.effect() || !s.done() })
	slices.SortFunc(effects, func(a, b *step) int { return byOrder(a.end, b.end) })
	registered := slices.SortedFunc(maps.Values(p.h.compensations), byOrder)
	for i, s := range effects {
		for len(registered) > 0 && registered[0].order < s.end.order {
			registered = registered[1:]
		}
		followed := len(registered) > 0 && (i == len(effects)-1 || registered[0].order < effects[i+1].end.order)
		if p.repeats(s) && !followed && !inAdvance[s] {
			return s
		}
	}
	return nil
}

// wholeChildren returns the steps whose children must do all their work again, instead of going on where they
// have failed: an earlier step is repeated, they had succeeded, or the run has undone their work.
func (p restart) wholeChildren() map[*step]bool {
	undone, whole := undoneInAdvance(p.h), map[*step]bool{}
	for _, s := range firstChildSteps(p.h) {
		whole[s] = s.succeeded() || p.follows(s) || undone[s]
	}
	return whole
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
		if p.keepsBeginning(s) {
			forgotten[s.begin] = false
		}
	}
	for _, parent := range h.family.parents {
		forgotten[parent] = h.status.Finished() // it has had its answer
	}
	undone, children := undoneInAdvance(h), p.wholeChildren()
	maps.Copy(undone, p.inDoubt())
	unannounced := h.executions.claim != nil && !h.executions.writeAhead // a step may be running
	return without(h, start, forgotten, unannounced, p.drops, func(s *step, e *reset) (changed bool) {
		whole, isChild := children[s]
		switch {
		case s.Kind == KindStep && (outcomeKnown(s) || undone[s]):
			e.KeyChanges++
		case s.Kind == KindDetach && s.succeeded():
			e.Repeats, e.Detached = e.Repeats+1, true
		case isChild:
			e.Repeats, e.Whole, e.Strict = e.Repeats+1, whole, whole || s.cancelling != nil && !s.done() || p.cancels(s)
		default:
			return false
		}
		return true
	})
}

// keepsBeginning reports whether a step has begun and must still end, even if the restarted run is cancelled.
func (p restart) keepsBeginning(s *step) bool {
	begun := s.Kind == KindStep && s.begin != nil && !s.done()
	return begun && !p.follows(s) && s.Compensating == p.undoing
}

// retryLog returns the log of a run that repeats some steps of a compensation, with their keys.
func retryLog(h *history, names []string) []event {
	named := func(s *step) bool { return s.Compensating && slices.Contains(names, s.Step) }
	return without(h, *h.start, map[event]bool{}, false, named, func(s *step, e *reset) (changed bool) {
		e.Repeats++
		return s.Kind == KindChild
	})
}

// without returns a log that lacks the forgotten events and some steps. The signals that those have taken wait
// again. mark may change what is kept of a dropped step. interrupts means that an execution may be in a step.
func without(h *history, start started, forgotten map[event]bool, interrupts bool, drops func(*step) bool, mark func(*step, *reset) bool) []event {
	var resets []event
	for _, s := range sortedSteps(h) {
		if !drops(s) {
			continue
		}
		for _, e := range s.events() {
			if _, decided := forgotten[e]; !decided {
				forgotten[e] = e != event(s.signal)
			}
		}
		e, earlier := &reset{header: header{At: s.last().At}, Step: s.Step}, h.resets[s.Step]
		if earlier != nil {
			e.KeyChanges, e.Repeats = earlier.KeyChanges, earlier.Repeats
		}
		changed := mark(s, e)
		if changed {
			resets, forgotten[earlier] = append(resets, e), true
		}
	}
	log := rewritten(h, start, slices.DeleteFunc(needed(h), func(e event) bool { return forgotten[e] }))
	returned := h.status.Finished() && h.status != Terminated // so all its steps have ended
	if h.executions.unclean && !returned || interrupts {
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
