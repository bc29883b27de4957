package swarm

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// errNotHandled is the error of a message that a gateway has refused without an effect.
var errNotHandled = &actor.AskError{Fate: actor.NotHandled, Err: errors.New("unavailable")}

// An UndoInput asks for one message of a sequence.
type UndoInput struct {
	To   string
	Mark Mark
}

// joinUndos joins a workflow that sends a message in a step, and then fails. What its undo is told
// becomes the outcome of that message, which the verifier compares with the tally.
func (a *app) joinUndos() (err error) {
	_, sharding := a.shardings()
	a.undoRuns, err = workflow.New("undone", func(w workflow.Ctx, in UndoInput) (int, error) {
		w.Undo("mark", func(w workflow.Ctx) error {
			pos, outcome, _ := workflow.UndoOutcome[int](w)
			a.note("undo "+in.Mark.Entry, fmt.Sprintf("%d %d", outcome, pos))
			return nil
		})
		_, _ = workflow.Step(w, "mark", func(ctx context.Context) (int, error) { // the undo gets its result
			pos, err := a.mark(entity.WithKey(ctx, entity.TaskKey(ctx)), a.tallies, in.To, in.Mark)
			if entity.OutcomeOf(err) == entity.Rejected {
				err = entity.Permanent(err)
			}
			return pos, err
		}, entity.Attempts(1))
		return 0, errRefused
	}).Join(a.node, sharding)
	return err
}

// markAndUndo returns an error with the outcome that the undo was told.
func (a *app) markAndUndo(ctx context.Context, s *sequence, m *numbered) (pos int, err error) {
	id := fmt.Sprint("undone-", s.name, "-", m.number)
	if err := a.undoRuns.Start(ctx, id, UndoInput{s.to, m.Mark}); err != nil {
		return 0, store.ErrUnknown
	}
	if _, err := a.undoRuns.Result(ctx, id); !errors.Is(err, errRefused) {
		return 0, store.ErrUnknown
	}
	var told string
	a.locked(func() { told = a.notes["undo "+m.Entry] })
	outcome := entity.NotHandled // if the run has ended without its undo
	_, _ = fmt.Sscan(told, &outcome, &pos)
	errs := map[entity.Outcome]error{entity.Unknown: store.ErrUnknown, entity.NotHandled: errNotHandled, entity.Rejected: errRefused}
	return pos, errs[outcome]
}
