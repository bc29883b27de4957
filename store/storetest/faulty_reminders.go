package storetest

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

var _ store.Reminders = (*Faulty)(nil)

// reminders makes a call to the underlying store under the current fault. Stale has no effect.
func reminders[T any](ctx context.Context, f *Faulty, call func(context.Context, store.Reminders) (T, error)) (none T, err error) {
	db, ok := f.store.(store.Reminders)
	if !ok {
		return none, fmt.Errorf("%w: %T is not a store.Reminders", store.ErrBadArgument, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (T, error) { return call(ctx, db) })
}

// Messages implements [store.Reminders].
func (f *Faulty) Messages(ctx context.Context, cluster string, after store.Position, limit int) ([]store.Message, error) {
	return reminders(ctx, f, func(ctx context.Context, db store.Reminders) ([]store.Message, error) {
		return db.Messages(ctx, cluster, after, limit)
	})
}

// Reminders implements [store.Reminders].
func (f *Faulty) Reminders(ctx context.Context, r store.Ring, entity, from string, limit int) ([]store.Message, error) {
	return reminders(ctx, f, func(ctx context.Context, db store.Reminders) ([]store.Message, error) {
		return db.Reminders(ctx, r, entity, from, limit)
	})
}

// PostponeReminder implements [store.Reminders].
func (f *Faulty) PostponeReminder(ctx context.Context, cluster string, m store.Message, due int64) error {
	_, err := reminders(ctx, f, func(ctx context.Context, db store.Reminders) (bool, error) {
		return true, db.PostponeReminder(ctx, cluster, m, due)
	})
	return err
}

// DeleteReminder implements [store.Reminders].
func (f *Faulty) DeleteReminder(ctx context.Context, r store.Ring, entity, name string) (bool, error) {
	return reminders(ctx, f, func(ctx context.Context, db store.Reminders) (bool, error) {
		return db.DeleteReminder(ctx, r, entity, name)
	})
}
