package function

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/callsite"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file replays the compensations that have ended, so that the later ones see the variables
// which they assign. Such a compensation must have no further effect. If its code has changed and
// leaves its stored steps, the replay abandons it there. Its variables may then be unset, so the run
// stalls before it executes another compensation, unless an operator has accepted that with a skip.

// An endedReplay is the replay of a compensation that has ended. It is zero at all other times.
type endedReplay struct {
	compensation string
	caller       *scheduler.Branch // that runs the compensations
	abandoned    error             // why the replay has left it, or nil
}

// An abandonment is a compensation that has ended, and that the replay has left before its end.
type abandonment struct {
	compensation string
	reason       error
}

// replayEnded ignores the compensation's error, because it has succeeded with the code of its time.
func (w Ctx) replayEnded(c compensation) {
	f := w.f
	f.ended = endedReplay{compensation: c.Compensation, caller: w.b}
	_, _ = w.scope(true, c.run)
	isAccepted := !f.History.IsChecked(f.History.Steps[c.Compensation])
	if f.ended.abandoned != nil && !isAccepted {
		f.check.abandoned = append(f.check.abandoned, abandonment{c.Compensation, f.ended.abandoned})
	}
	f.ended = endedReplay{}
}

// checkNoneAbandoned does not return if the next compensation could read a variable that an
// abandoned one has left unset.
func (w Ctx) checkNoneAbandoned(next string) {
	c := &w.f.check
	if len(c.abandoned) == 0 || passesUnstoredSteps(w.f) {
		return
	}
	for _, a := range c.abandoned {
		c.changed = append(c.changed, a.compensation)
	}
	first := c.abandoned[0]
	c.find(fmt.Sprintf("compensation %q has ended and cannot be replayed (%v), so %q may read variables that it has left unset", first.compensation, first.reason, next), endedAdvice)
	w.Stall(c.stall())
}

// inEnded reports whether the branch belongs to a compensation that has ended.
func (w Ctx) inEnded() bool { return w.f.ended.caller != nil && w.f.ended.caller != w.b }

// abandonEnded ends the branch, and the compensation's other branches when they next run. It does not return.
func (w Ctx) abandonEnded(reason error) {
	if w.f.ended.abandoned == nil {
		w.f.ended.abandoned = reason
	}
	w.b.Exit()
}

// exitIfAbandoned keeps a branch from going on with the result of one that abandonEnded has ended.
func (w Ctx) exitIfAbandoned() {
	if w.f.ended.abandoned != nil && w.inEnded() {
		w.b.Exit()
	}
}

// checkEnded does not return if a compensation that has ended asks for a step that it has not stored.
// It must precede claimName, because the name may belong to a later compensation.
func (w Ctx) checkEnded(o *scheduler.Op) {
	f := w.f
	f.CheckRunning(w.b)
	if !w.inEnded() {
		return
	}
	w.exitIfAbandoned()
	name := w.prefix + o.Name
	s := f.History.Steps[name]
	// Another compensation may have ended since the step began, if a deployment has added that one.
	if s.Done() && s.Kind == o.Kind && s.Compensating && s.First().Order < f.History.Steps[f.ended.compensation].End.Order {
		return
	}
	if f.check.comparesEnded && !passesUnstoredSteps(f) {
		f.check.find(fmt.Sprintf("compensation %q has not stored the %s %.80q, for which it now asks at %s", f.ended.compensation, o.Kind, name, callsite.Capture()), stepAdvice)
	}
	w.abandonEnded(fmt.Errorf("it has not stored the %s %.80q", o.Kind, name))
}

// checkNotOfEnded stalls the run if a compensation has reached a step that an earlier one has stored.
// s may be nil. claimName notices that too, unless the earlier one was abandoned. A second undo would
// otherwise get the stored result of the first one's refund, and end without an effect.
//
// A run without undos is not checked. Releases up to 0.12.0 could reopen one of its compensations and
// keep the end of a later one, after which the log does not say whose step is whose.
func (w Ctx) checkNotOfEnded(s *runlog.Step) {
	if s == nil || !s.Compensating || w.inEnded() {
		return
	}
	h, owner := w.f.History, w.f.check.endedCompensation(s)
	if w.f.names[owner] && h.MayOwn(h.Compensations[owner], s) && h.HasPairs() {
		w.Stall(fmt.Errorf("the name %q is used twice, first by the compensation %q; in a loop, add the index or a key to it (%s)", s.Step, owner, callsite.Capture()))
	}
}
