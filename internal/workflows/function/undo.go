package function

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/callsite"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file pairs an undo with its step. The undo is registered when its branch reaches the step,
// so it is stored no later than the step's beginning, which in turn precedes any effect. A step
// that is not stored therefore needs no undo, and a replay gets back to every one that is.

// A pendingUndo has been declared, and its step comes next. No branch blocks while there is one.
type pendingUndo struct {
	step string // its stored name
	run  func(Ctx) error

	// result points to the variable into which the step decodes its result, and decode fills it again.
	// The function has only a copy of that variable, so it does not notice.
	result any
	decode func(Ctx, *runlog.Step) error
}

// An undoneStep is what an undo knows of its step. It never changes, so the undo's steps may read it.
type undoneStep struct {
	key     string        // empty unless it is a Step
	result  reflect.Value // zero unless it has succeeded
	outcome entity.Outcome
	err     error
}

// Undo declares the compensation of the step that the branch performs next.
func (w Ctx) Undo(step string, run func(Ctx) error) {
	f, stored := w.Resolve(step)
	w.checkNoPendingUndo()
	f.undo = &pendingUndo{step: stored, run: run}
}

// UndoKey returns the idempotency key of the Step that is being undone. It reads only w, so a
// step's function may call it.
func (w Ctx) UndoKey() string {
	if w.undone == nil || w.undone.key == "" {
		panic(errors.New("workflow: UndoKey needs the Ctx that the Undo of a Step was given"))
	}
	return w.undone.key
}

// UndoOutcome is workflow.UndoOutcome with a pointer to the result. Like UndoKey, it reads only w.
func (w Ctx) UndoOutcome(into any) (entity.Outcome, error) {
	if w.undone == nil {
		panic(errors.New("workflow: UndoOutcome needs the Ctx that an Undo was given"))
	}
	target, result := reflect.ValueOf(into).Elem(), w.undone.result
	if !result.Type().AssignableTo(target.Type()) {
		panic(fmt.Errorf("workflow: UndoOutcome asks for a result of type %v, but the step returns %v", target.Type(), result.Type()))
	}
	target.Set(result)
	return w.undone.outcome, w.undone.err
}

// offerResult tells the pending undo, if there is one, how to decode the result of the step that follows.
func (w Ctx) offerResult(result any, decode func(Ctx, *runlog.Step) error) {
	w.f.CheckRunning(w.b)
	if u := w.f.undo; u != nil {
		w.f.Enter(w.b) // this reads the stack, so a step without an undo does not pay for it twice
		u.result, u.decode = result, decode
	}
}

// describeUndone returns the stored outcome of an undo's step. It decodes the result
// again, because the function may have changed what its own copy points to.
func (w Ctx) describeUndone(u *pendingUndo) *undoneStep {
	f, s := w.f, w.f.History.Steps[u.step]
	undone := &undoneStep{result: reflect.ValueOf(u.result).Elem(), outcome: s.Outcome(), err: s.Err()}
	if s.Kind == runlog.KindStep {
		undone.key = runlog.StepKey(f.Node.Name(), f.Def.TypeName, f.ID, f.History, u.step)
	}
	undone.result.SetZero()
	if !s.Succeeded() {
		return undone
	}
	if err := u.decode(w, s); err != nil { // the step has returned the same error; see checkDecoded
		undone.outcome, undone.err = entity.Unknown, err
	}
	return undone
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
		w.undone = w.describeUndone(u)
		return u.run(w)
	})
}

// RefuseUndo stalls the run if an Undo precedes work that has no single outcome and key.
func (w Ctx) RefuseUndo(what string) {
	if u := w.f.undo; u != nil {
		w.Stall(fmt.Errorf("the Undo of %q precedes %s, which cannot have one; use Each, with an Undo for each item's step", u.step, what))
	}
}
