package function

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/callsite"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file pairs an undo with its step. The undo is registered when its branch reaches the step,
// so it is stored no later than the step's beginning, which in turn precedes any effect. A step
// that is not stored therefore needs no undo, and StrictReplay gets back to every one that is.

// A pendingUndo has been declared, and its step comes next. No branch blocks while there is one.
type pendingUndo struct {
	step string // its stored name
	run  func(Ctx) error
}

// Undo declares the compensation of the step that the branch performs next.
func (w Ctx) Undo(step string, run func(Ctx) error) {
	f, stored := w.Resolve(step)
	w.checkNoPendingUndo()
	if !f.Def.StrictReplay {
		w.Stall(fmt.Errorf("the Undo of %q needs the option workflow.StrictReplay", stored))
	}
	f.undo = &pendingUndo{stored, run}
}

// UndoKey returns the idempotency key of the Step that is being undone. It reads only w, so a
// step's function may call it.
func (w Ctx) UndoKey() string {
	if w.undoKey == "" {
		panic(errors.New("workflow: UndoKey needs the Ctx that the Undo of a Step was given"))
	}
	return w.undoKey
}

// checkNoPendingUndo stalls the run if something other than its step follows an Undo.
func (w Ctx) checkNoPendingUndo() {
	if u := w.f.undo; u != nil {
		w.Stall(fmt.Errorf("the Undo of %q must directly precede a Step, Call or Child with that name (%s)", u.step, callsite.Capture()))
	}
}

// takeUndo returns the pending undo of a step, or nil if it has none.
func (w Ctx) takeUndo(step string, kind runlog.StepKind) *pendingUndo {
	u := w.f.undo
	undoable := kind == runlog.KindStep || kind == runlog.KindCall || kind == runlog.KindChild
	if u != nil && u.step == step && undoable {
		w.f.undo = nil
	}
	w.checkNoPendingUndo()
	return u
}

// pair registers the undo of the step that the branch has reached, if it has one.
func (w Ctx) pair(o *scheduler.Op) {
	f, u := w.f, w.takeUndo(o.Name, o.Kind)
	if u == nil {
		return
	}
	o.HasUndo = true
	e := runlog.Registered{Compensation: runlog.UndoName(o.Name), Atomic: o.Policy.Atomic}
	f.names[e.Compensation] = true
	w.register(e, func(w Ctx) error {
		if f.History.Steps[u.step].Kind == runlog.KindStep {
			w.undoKey = runlog.StepKey(f.Node.Name(), f.Def.TypeName, f.ID, f.History, u.step)
		}
		return u.run(w)
	})
}

// checkNotOfSkippedCompensation stalls a run with undos if a branch has reached a step that another
// compensation has stored. s may be nil. A replay skips a compensation that has ended, so claimName
// does not see the names of its steps. Without this check, a second undo would get the stored result
// of the first one's refund, and end without an effect.
//
// A run without undos is not checked. Its restart can reopen a compensation and keep the end of a
// later one, after which the log does not say whose step is whose.
func (w Ctx) checkNotOfSkippedCompensation(s *runlog.Step) {
	if s == nil || !s.Compensating {
		return
	}
	h, owner := w.f.History, w.f.check.endedCompensation(s)
	if w.f.names[owner] && h.MayOwn(h.Compensations[owner], s) && h.HasPairs() {
		w.Stall(fmt.Errorf("the name %q is used twice, first by the compensation %q; in a loop, add the index or a key to it (%s)", s.Step, owner, callsite.Capture()))
	}
}

// RefuseUndo stalls the run if an Undo precedes work that has no single outcome and key.
func (w Ctx) RefuseUndo(what string) {
	if u := w.f.undo; u != nil {
		w.Stall(fmt.Errorf("the Undo of %q precedes %s, which cannot have one; use Each, with an Undo for each item's step", u.step, what))
	}
}
