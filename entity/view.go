package entity

import (
	"context"
	"iter"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/watch"
)

// ErrViewChanged means that a view changed its entity's state. It is detected only in a [Sandbox]
// and with troupe.Config.Roundtrip.
const ErrViewChanged = callerr.ErrViewChanged

// ErrViewPanicked means that a view panicked. The entity is not restarted.
const ErrViewPanicked = callerr.ErrViewPanicked

// ErrCursor means that a watch was to resume after a sequence number that its entity has not
// reached. The cursor is that of another entity, or the database was restored. Watch from 0.
const ErrCursor = callerr.ErrCursor

// WaitWatch is the kind of the entries in troupe.Node.Why for watches that cannot reach their entity.
const WaitWatch troupe.WaitKind = watch.WaitKind

// A ViewOp reads an entity, and is called like an [Op]. It ignores idempotency keys.
type ViewOp[S, A, R any] func(ctx context.Context, to Target[S], id string, arg A) (R, error)

// View declares an operation that only reads the state. Its cost does not depend on the state's size,
// and its result never shows an uncommitted change. f must not change the state or block. A panic in
// f gives [ErrViewPanicked].
//
// A view and a [Method] of the same name and types can replace each other in a rolling update.
func View[S, A, R any](t *Type[S], name string, f func(*S, A) (R, error)) ViewOp[S, A, R] {
	var read func(*S, Ctx, A) (R, error)
	if f != nil {
		read = func(s *S, _ Ctx, arg A) (R, error) { return f(s, arg) }
	}
	return declare(t, name, true, read)
}

// Alias is [Op.Alias] for a view.
func (v ViewOp[S, A, R]) Alias(names ...string) ViewOp[S, A, R] {
	bind(context.Background(), v, *new(A)).alias(names) // the argument is not used
	return v
}

// Optimistic lets a [Transaction] read the view without locking its entity, so that its readers and
// the entity's writers do not wait for each other. Use it for a result that rarely changes, such as
// the tax rate of a busy shop. Call it where the view is declared.
//
// The commit checks that the result is still the same, and otherwise the transaction runs again with
// locks. Transactions therefore stay serializable, but an execution that will not commit may see an
// outdated result beside newer data. The entity repeats the view after each of its methods, and a
// method that changes the result waits for one more commit.
//
// The option has no effect outside transactions, or on a store that is no driver.Arbiter, such as Cassandra.
func (v ViewOp[S, A, R]) Optimistic() ViewOp[S, A, R] {
	bind(context.Background(), v, *new(A)).markOptimistic() // the argument is not used
	return v
}

// An Update is a view's result at one committed sequence number of its entity.
type Update[R any] struct {
	Seq     int64
	Value   R
	Deleted bool // the entity was deleted at Seq; Value is zero
}

// Watch yields the view's result whenever an entity has changed, until ctx ends. It continues
// over moves, crashes and outages. A slow reader skips to the latest result, and delays nobody.
//
// With after set to 0, the first update is the current state. To resume on any node, pass the last
// Seq. One that the entity has not reached gives [ErrCursor].
//
// An in-memory entity has an update after each method. Its Seq need not rise when it has lost its state, and any
// cursor but the current one gets the current state.
//
// An error of the view itself is yielded with its Seq, and the loop can go on. Any other error,
// including that of ctx, is the last.
//
//go:noinline
func (v ViewOp[S, A, R]) Watch(ctx context.Context, to Target[S], id string, arg A, after int64) iter.Seq2[Update[R], error] {
	return func(yield func(Update[R], error) bool) {
		bind(ctx, v, arg).watch(ctx, clientOf(ctx, to), id, after, func(u Update[any], err error) bool {
			typed := Update[R]{Seq: u.Seq, Deleted: u.Deleted}
			if u.Value != nil {
				typed.Value = *u.Value.(*R)
			}
			return yield(typed, err)
		})
	}
}
