package storetest

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

var _ store.Projections = (*Faulty)(nil)

// projections makes a call to the underlying store under the current fault. Stale has no effect.
func projections[T any](ctx context.Context, f *Faulty, call func(context.Context, store.Projections) (T, error)) (none T, err error) {
	db, ok := f.store.(store.Projections)
	if !ok {
		return none, fmt.Errorf("%w: %T is not a store.Projections", store.ErrBadArgument, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (T, error) { return call(ctx, db) })
}

// RegisterProjection implements [store.Projections].
func (f *Faulty) RegisterProjection(ctx context.Context, p store.Projection) error {
	_, err := projections(ctx, f, func(ctx context.Context, db store.Projections) (bool, error) {
		return true, db.RegisterProjection(ctx, p)
	})
	return err
}

// SetProjectionMode implements [store.Projections].
func (f *Faulty) SetProjectionMode(ctx context.Context, id store.ProjectionID, mode store.ProjectionMode) error {
	_, err := projections(ctx, f, func(ctx context.Context, db store.Projections) (bool, error) {
		return true, db.SetProjectionMode(ctx, id, mode)
	})
	return err
}

// RewindProjection implements [store.Projections].
func (f *Faulty) RewindProjection(ctx context.Context, id store.ProjectionID) error {
	_, err := projections(ctx, f, func(ctx context.Context, db store.Projections) (bool, error) {
		return true, db.RewindProjection(ctx, id)
	})
	return err
}

// SaveOffsets implements [store.Projections].
func (f *Faulty) SaveOffsets(ctx context.Context, c store.Checkpoint) error {
	_, err := projections(ctx, f, func(ctx context.Context, db store.Projections) (bool, error) {
		return true, db.SaveOffsets(ctx, c)
	})
	return err
}

// ListProjections implements [store.Projections].
func (f *Faulty) ListProjections(ctx context.Context, cluster string) ([]store.ProjectionState, error) {
	return projections(ctx, f, func(ctx context.Context, db store.Projections) ([]store.ProjectionState, error) {
		return db.ListProjections(ctx, cluster)
	})
}

// Offsets implements [store.Projections].
func (f *Faulty) Offsets(ctx context.Context, id store.ProjectionID) ([]store.Offset, error) {
	return projections(ctx, f, func(ctx context.Context, db store.Projections) ([]store.Offset, error) {
		return db.Offsets(ctx, id)
	})
}

// ReadEvents implements [store.Projections].
func (f *Faulty) ReadEvents(ctx context.Context, r store.Ring, after []store.Offset, limit int) ([][]store.ShardEvent, error) {
	return projections(ctx, f, func(ctx context.Context, db store.Projections) ([][]store.ShardEvent, error) {
		return db.ReadEvents(ctx, r, after, limit)
	})
}

// ReleaseEvents implements [store.Projections].
func (f *Faulty) ReleaseEvents(ctx context.Context, r store.Ring, limit int) (int, error) {
	return projections(ctx, f, func(ctx context.Context, db store.Projections) (int, error) {
		return db.ReleaseEvents(ctx, r, limit)
	})
}
