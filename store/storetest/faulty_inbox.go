package storetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

var _ store.Inbox = (*Faulty)(nil)

// inbox makes a call to the underlying inbox under the current fault. Stale has no effect.
func inbox[T any](ctx context.Context, f *Faulty, call func(context.Context, store.Inbox) (T, error)) (none T, err error) {
	in, ok := f.store.(store.Inbox)
	if !ok {
		return none, fmt.Errorf("%w: %T is not a store.Inbox", store.ErrBadArgument, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (T, error) { return call(ctx, in) })
}

// Enqueue implements [store.Inbox].
func (f *Faulty) Enqueue(ctx context.Context, b store.MessageBatch) error {
	_, err := inbox(ctx, f, func(ctx context.Context, in store.Inbox) (bool, error) { return true, in.Enqueue(ctx, b) })
	return err
}

// Receive implements [store.Inbox].
func (f *Faulty) Receive(ctx context.Context, r store.Ring, entities []string, now int64) ([]store.MessagePage, error) {
	return inbox(ctx, f, func(ctx context.Context, in store.Inbox) ([]store.MessagePage, error) {
		return in.Receive(ctx, r, entities, now)
	})
}

// Pending implements [store.Inbox].
func (f *Faulty) Pending(ctx context.Context, cluster string, after store.Position, until int64, limit int) ([]store.Message, error) {
	return inbox(ctx, f, func(ctx context.Context, in store.Inbox) ([]store.Message, error) {
		return in.Pending(ctx, cluster, after, until, limit)
	})
}

// RecordFailure implements [store.Inbox].
func (f *Faulty) RecordFailure(ctx context.Context, cluster string, m store.Message, dead bool, next int64) error {
	_, err := inbox(ctx, f, func(ctx context.Context, in store.Inbox) (bool, error) {
		return true, in.RecordFailure(ctx, cluster, m, dead, next)
	})
	return err
}

// DeadLetters implements [store.Inbox].
func (f *Faulty) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]store.Message, error) {
	return inbox(ctx, f, func(ctx context.Context, in store.Inbox) ([]store.Message, error) {
		return in.DeadLetters(ctx, cluster, after, limit)
	})
}

// CountDeadLetters implements [store.Inbox].
func (f *Faulty) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	return inbox(ctx, f, func(ctx context.Context, in store.Inbox) (map[string]int, error) {
		return in.CountDeadLetters(ctx, cluster)
	})
}

// RemoveDeadLetter implements [store.Inbox].
func (f *Faulty) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	return inbox(ctx, f, func(ctx context.Context, in store.Inbox) (bool, error) {
		return in.RemoveDeadLetter(ctx, cluster, id, retry, now)
	})
}

// EraseDeadLetters implements [store.DeadLetterEraser].
func (f *Faulty) EraseDeadLetters(ctx context.Context, r store.Ring, entity string) error {
	db, ok := f.store.(store.DeadLetterEraser)
	if !ok {
		return fmt.Errorf("%w: %T is not a store.DeadLetterEraser", errors.ErrUnsupported, f.store)
	}
	_, err := through(ctx, f, func(ctx context.Context) (bool, error) { return true, db.EraseDeadLetters(ctx, r, entity) })
	return err
}

// RetryReminder implements [store.ReminderRetrier].
func (f *Faulty) RetryReminder(ctx context.Context, cluster string, letter int64, m store.Message, due int64) (found bool, err error) {
	db, ok := f.store.(store.ReminderRetrier)
	if !ok {
		return false, fmt.Errorf("%w: %T is not a store.ReminderRetrier", errors.ErrUnsupported, f.store)
	}
	return through(ctx, f, func(ctx context.Context) (bool, error) { return db.RetryReminder(ctx, cluster, letter, m, due) })
}
