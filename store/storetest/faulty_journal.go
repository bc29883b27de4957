package storetest

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

var _ store.Journal = (*Faulty)(nil)

// journal makes a call to the underlying journal under the current fault. Stale has no effect.
func journal[T any](ctx context.Context, f *Faulty, call func(context.Context, store.Journal) (T, error)) (none T, err error) {
	j, ok := f.store.(store.Journal)
	if !ok {
		return none, fmt.Errorf("%w: %T is not a store.Journal", store.ErrBadArgument, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (T, error) { return call(ctx, j) })
}

// Commit implements [store.Journal].
func (f *Faulty) Commit(ctx context.Context, b store.Batch) error {
	_, err := journal(ctx, f, func(ctx context.Context, j store.Journal) (bool, error) { return true, j.Commit(ctx, b) })
	return err
}

// Abandon implements [store.Splitter]. If the underlying journal is none, it repeats the batch.
func (f *Faulty) Abandon(ctx context.Context, b store.Batch) (applied bool, err error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) (bool, error) {
		if s, ok := j.(store.Splitter); ok {
			return s.Abandon(ctx, b)
		}
		err := j.Commit(ctx, b)
		return err == nil, err
	})
}

// Load implements [store.Journal].
func (f *Faulty) Load(ctx context.Context, r store.Ring, queries []store.Query) ([]store.History, error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) ([]store.History, error) {
		return j.Load(ctx, r, queries)
	})
}

// Results implements [store.Journal].
func (f *Faulty) Results(ctx context.Context, r store.Ring, commands []store.CommandID) ([]store.Result, error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) ([]store.Result, error) {
		return j.Results(ctx, r, commands)
	})
}

// ResultKeys implements [store.Journal].
func (f *Faulty) ResultKeys(ctx context.Context, r store.Ring, entity, after string, limit int) ([]string, error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) ([]string, error) {
		return j.ResultKeys(ctx, r, entity, after, limit)
	})
}

// ExpireResults implements [store.Journal].
func (f *Faulty) ExpireResults(ctx context.Context, limit int) (int, error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) (int, error) {
		return j.ExpireResults(ctx, limit)
	})
}

// ShardEvents implements [store.Journal].
func (f *Faulty) ShardEvents(ctx context.Context, s store.Shard, after int64, limit int) ([]store.ShardEvent, error) {
	return journal(ctx, f, func(ctx context.Context, j store.Journal) ([]store.ShardEvent, error) {
		return j.ShardEvents(ctx, s, after, limit)
	})
}

// CommitAll implements [store.Transactor].
func (f *Faulty) CommitAll(ctx context.Context, b store.Batch) error {
	db, ok := f.store.(store.Transactor)
	if !ok {
		return fmt.Errorf("%w: %T is not a store.Transactor", store.ErrBadArgument, f.store)
	}
	_, err := through(ctx, f, func(ctx context.Context) (bool, error) { return true, db.CommitAll(ctx, b) })
	return err
}

// Isolates implements [store.Isolator].
func (f *Faulty) Isolates() bool {
	db, ok := f.store.(store.Isolator)
	return ok && db.Isolates()
}

// Arbitrates implements [store.Arbiter].
func (f *Faulty) Arbitrates() bool {
	db, ok := f.store.(store.Arbiter)
	return ok && db.Arbitrates()
}
