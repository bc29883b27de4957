package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The results of [Journal.Check] for an entity that loads.
var (
	ErrLosesField   = errors.New("it would lose the data in unknown fields")
	ErrIgnoresField = errors.New("its state would be built without the data in unknown fields of its events")
	ErrStale        = errors.New("its snapshot differs from a replay of its events")
	// ErrNotCompared is no fault: the events before the snapshot are deleted, undeclared or too many.
	ErrNotCompared = errors.New("its snapshot was not compared with a replay")
)

// A FieldsError is an ErrLosesField or an ErrIgnoresField with its keys.
type FieldsError struct {
	kind  error
	Keys  []structure.Key
	names []string // as Type.key
}

func (e *FieldsError) Error() string { return fmt.Sprintf("%v: %.200q", e.kind, e.names) }
func (e *FieldsError) Unwrap() error { return e.kind }

// For returns the error for one of the keys.
func (e *FieldsError) For(k structure.Key) error {
	name := k.Field()
	if i := slices.IndexFunc(e.names, k.HasName); i >= 0 {
		name = e.names[i]
	}
	return &FieldsError{e.kind, []structure.Key{k}, []string{name}}
}

const compareWithin = 3 * time.Second

// Check returns how a stored entity does not fit the model, or nil. It only reads. The error does not
// name the entity, so that equal causes can be grouped.
//
// kept names the fields with data that a wire.Unknown keeps, and that the code therefore cannot read.
func (j *Journal) Check(ctx context.Context, id string) (kept []string, _ error) {
	loaded, err := j.checkedState(ctx, id)
	if loaded != nil {
		_, kept = structure.DropHeld(loaded)
	}
	return kept, err
}

// Unread returns the stored data of an entity that the code lacks, and that nobody has given up. It only reads.
func (j *Journal) Unread(ctx context.Context, id string) (values []structure.SkippedValue, _ error) {
	m := *j.model
	m.dropped = func(_ string, _ []string, skipped []structure.SkippedValue) {
		values = structure.WithSkipped(values, m.lostAmong(skipped)...)
	}
	reader := &Journal{model: &m, db: j.db, ring: j.ring}
	page, err := reader.loadOne(ctx, driver.Query{Entity: store.EntityKey(id), Limit: driver.MaxPage, Snapshot: true})
	if err == nil {
		_, _, err = reader.replayTo(ctx, id, page, page.Head)
	}
	return values, err
}

// checkedState returns nil instead of a state that is event-sourced or does not load.
func (j *Journal) checkedState(ctx context.Context, id string) (state any, _ error) {
	var dropped []string
	var keys []structure.Key
	m := *j.model
	m.dropped = func(_ string, fields []string, skipped []structure.SkippedValue) {
		for _, v := range m.lostAmong(skipped) {
			if !slices.Contains(keys, v.Key) {
				keys = append(keys, v.Key)
			}
		}
		dropped = slices.Compact(slices.Sorted(slices.Values(append(dropped, fields...))))
	}
	m.Unreadable = func(r BadRecord) error { return fmt.Errorf("it would not load: %w", r.Err) }
	reader := &Journal{model: &m, db: j.db, ring: j.ring}
	page, err := reader.loadOne(ctx, driver.Query{Entity: store.EntityKey(id), Limit: driver.MaxPage, Snapshot: true})
	if err != nil {
		return nil, err
	}
	loaded, _, err := reader.replayTo(ctx, id, page, page.Head)
	origin := page.Snapshot.Origin
	switch {
	case err != nil && page.Snapshot.Seq > origin && m.Apply != nil: // the events may have failed only as its replacement
		if _, rejected := m.decodeState(page.Snapshot.Record); rejected != nil {
			return nil, fmt.Errorf("%w; its snapshot is unreadable: %w", err, rejected)
		}
		return nil, err
	case err != nil:
		return nil, err
	case len(keys) > 0 && m.Apply != nil:
		return nil, &FieldsError{ErrIgnoresField, keys, dropped}
	case len(keys) > 0:
		return loaded, &FieldsError{ErrLosesField, keys, dropped}
	case m.Apply == nil:
		return loaded, nil
	case page.Snapshot.Seq <= origin:
		return nil, nil
	}
	// A driver may report a deadline before its context does, which would look like a failure of the store.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(compareWithin, cancel).Stop()
	empty := emptyAt(origin)
	empty.Origin = origin
	replayed, _, err := reader.replayTo(ctx, id, driver.History{Snapshot: *empty}, page.Head)
	if err != nil {
		return nil, ErrNotCompared
	}
	if field := statecheck.Difference(m.State, m.state, loaded, replayed); field != "" {
		return nil, fmt.Errorf("%w in %s", ErrStale, field)
	}
	return nil, nil
}
