package storetest

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

var _ store.Indexer = (*Faulty)(nil)

// indexer makes a call to the underlying indexer under the current fault. Stale has no effect.
func indexer[T any](ctx context.Context, f *Faulty, call func(context.Context, store.Indexer) (T, error)) (none T, err error) {
	db, ok := f.store.(store.Indexer)
	if !ok {
		return none, fmt.Errorf("%w: %T is not a store.Indexer", store.ErrBadArgument, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (T, error) { return call(ctx, db) })
}

// IndexRows implements [store.Indexer].
func (f *Faulty) IndexRows(ctx context.Context, r store.Ring, q store.IndexRange) ([]store.IndexRow, error) {
	return indexer(ctx, f, func(ctx context.Context, db store.Indexer) ([]store.IndexRow, error) { return db.IndexRows(ctx, r, q) })
}

// KeyOwners implements [store.Indexer].
func (f *Faulty) KeyOwners(ctx context.Context, r store.Ring, keys []store.UniqueKey) ([]string, error) {
	return indexer(ctx, f, func(ctx context.Context, db store.Indexer) ([]string, error) { return db.KeyOwners(ctx, r, keys) })
}

// DropIndex implements [store.Indexer].
func (f *Faulty) DropIndex(ctx context.Context, r store.Ring, index string, limit int) (done bool, err error) {
	return indexer(ctx, f, func(ctx context.Context, db store.Indexer) (bool, error) { return db.DropIndex(ctx, r, index, limit) })
}

// EntriesOf implements [store.EntryReader].
func (f *Faulty) EntriesOf(ctx context.Context, r store.Ring, entities []string) ([][]store.IndexEntries, error) {
	db, ok := f.store.(store.EntryReader)
	if !ok {
		return nil, fmt.Errorf("%w: %T is not a store.EntryReader", store.ErrBadArgument, f.store)
	}
	return indexer(ctx, f, func(ctx context.Context, _ store.Indexer) ([][]store.IndexEntries, error) {
		return db.EntriesOf(ctx, r, entities)
	})
}
