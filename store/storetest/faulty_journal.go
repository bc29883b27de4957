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
