package entityapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// stateDocument returns the JSON form of a state, which is nil for an entity that does not exist.
func stateDocument(seq int64, state any) console.State {
	if state == nil {
		return console.State{Seq: &seq}
	}
	text, err := display.Marshal(state)
	if err != nil {
		return console.State{Seq: &seq, Error: err.Error()}
	}
	return console.State{Seq: &seq, State: bytes.ReplaceAll(text, []byte("\uFEFF"), []byte(`\ufeff`))} // a file's reader drops such marks
}

// planRepair returns the request for the entity's owner, and its effect on the entity as it is stored now.
func planRepair(ctx context.Context, p repair, doc console.State) (r console.Repair, preview console.State, err error) {
	edit := statepatch.Edit{Base: doc.Base, State: doc.State}
	r = console.Repair{Expect: *doc.Seq, With: doc.Record}
	if doc.Base != nil && !doc.DryRun { // only the owner can check a patch, or recognize its repeat
		return console.Repair{Expect: console.NoSeq, Patch: &edit}, preview, nil
	}
	current, seq, err := p.typ.PeekAt(ctx, p.id, 0)
	if err != nil && !errors.Is(err, persist.ErrUnreadable) {
		return r, preview, err
	}
	if doc.Base != nil {
		doc.Seq = &seq
	}
	var notes []string
	if doc.Record == nil {
		r.With = new(driver.Record)
		*r.With, err = edit.Apply(p.typ, current)
	} else {
		notes, err = planReminders(ctx, p.stored, doc, &r)
	}
	if err != nil {
		return r, preview, err
	}
	state, err := p.typ.StateOf(*r.With)
	if err != nil && !persist.Temporary(err) {
		err = web.BadRequest("the record is unreadable: %w", err)
	}
	preview = stateDocument(*doc.Seq, state)
	preview.Changes, preview.Notes = statepatch.Difference("state", stateDocument(0, current).State, preview.State), notes
	return r, preview, err
}

// planReminders describes how the reminders in a backup differ, and adds them to r if they are wanted.
func planReminders(ctx context.Context, s storedReader, doc console.State, r *console.Repair) (notes []string, _ error) {
	current, err := s.inventory().Reminders(ctx, inventory.MaxRestored)
	if current.More || len(doc.Reminders) > inventory.MaxRestored {
		text := fmt.Sprintf("the entity has more than %d reminders, which cannot be compared or restored", inventory.MaxRestored)
		if doc.RestoreReminders {
			err = web.BadRequest("%s", text)
		}
		return []string{text}, err
	}
	plan := inventory.PlanReminders(current.Items, doc.Reminders)
	if doc.RestoreReminders {
		r.Set, r.Cancel = plan.Set, plan.Cancel
	}
	return plan.Differences, err
}
