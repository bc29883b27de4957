package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// ReaderOf returns the reader of an index on a client's node.
func ReaderOf(d *index.Definition, in *send.Client) (*index.Reader, error) {
	if in == nil || !slices.Contains(in.Type.Indexes, d) {
		return nil, fmt.Errorf("%w: %s", callerr.ErrNotJoined, d.Type)
	}
	r := in.Indexes.Reader(d.Name)
	if r == nil {
		return nil, fmt.Errorf("entity: %v was declared after Join", d)
	}
	return r, nil
}

// findPatienceInMethod is short, because the build may be waiting for the method's own entity.
const findPatienceInMethod = 3 * time.Second

// Find yields the entries of an index that a query selects, each with a pointer to its value. In a
// method it first waits for the entity's earlier commits, so that their entries are there.
func Find(ctx context.Context, d *index.Definition, in *send.Client, q index.Query, yield func(id, cursor string, value any) bool) error {
	r, err := ReaderOf(d, in)
	if err != nil {
		return err
	}
	patience := in.TimeoutOf(ctx)
	from := in.CallingMethod(ctx)
	if err := running.NoticeUnlinkedCall(from); err != nil {
		return err
	}
	if from != nil && from.Running() {
		patience = min(patience, findPatienceInMethod)
		if err := from.Ctx().Sync(); err != nil {
			return err
		}
	}
	overlay, err := overlayFor(ctx, from, d, in)
	if err != nil {
		return from.Observe(err)
	}
	if overlay != nil {
		r = overlay.Over(r)
	}
	for e, err := range r.Find(ctx, q, index.FirstPage, patience) {
		switch {
		case errors.Is(err, store.ErrBadArgument):
			return callerr.WithOutcome(err, callerr.Rejected)
		case errors.Is(err, index.ErrIncomplete): // a repair ends it, so a method must not store it as its result
			return from.Observe(engine.Portable(err, true))
		case persist.Temporary(err):
			return from.Observe(err)
		case err != nil || !yield(e.ID, e.Cursor, e.Value):
			overlay.StopAt(e)
			return err
		}
	}
	return nil
}

// overlayFor returns nil outside a transaction. Inside one, a query reads through an overlay, which
// adds the transaction's own changes, and records what was read for the check at its commit. from
// is the calling method, or nil.
func overlayFor(ctx context.Context, from *running.Call, d *index.Definition, in *send.Client) (*index.Overlay, error) {
	if from == nil || from.Scope == nil || !from.Running() {
		return nil, nil
	}
	scope := from.Scope
	if !scope.ChecksReads() && in.Type.Settings.Find != spec.FindUnchecked {
		return nil, fmt.Errorf("%w: %v has StrictFind, and %s", persist.ErrTemporary, d, spec.UncheckedFind)
	}
	o, err := scope.Overlay(ctx, d)
	if err == nil && from.Site.Name == d.Type {
		err = o.SetState(from.Actor.Name(), send.StateSoFar(from))
	}
	return o, err
}
