// Package builtin declares and calls the methods of built-in types: the entity types with which
// Troupe implements tasks, limits and streams.
//
// Package entity imports the packages task, limithost and streamhost, so these cannot import it.
// This package has the small part of its API that they need, on the same hosts and clients. It has
// no state.
package builtin

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/query"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/shard"
)

const (
	// Shards is the default number of shards of tasks and streams. It is below that of other types,
	// because a program may have many kinds of each.
	Shards = 128
	// Idle is their default time until a passivation. It is short, because most are never used
	// again.
	Idle = 15 * time.Second
)

// OwnSharding returns a copy of an application's list that has at least one element, which the
// caller may change.
func OwnSharding(given []hosting.Sharding) []hosting.Sharding {
	if len(given) == 0 {
		return []hosting.Sharding{{}}
	}
	return slices.Clone(given)
}

// Stored returns a durable type whose state is an S.
func Stored[S any](name string, options ...func(*spec.Settings)) *spec.Type {
	return spec.NewType(name, erased.TypeFor[S](), true, spec.Apply(options...))
}

// Purge is the option that removes all rows of a deleted entity.
func Purge(s *spec.Settings) { s.Purge = true }

// An Op is a method or a view with the argument A and the result R.
type Op[A, R any] struct{ *spec.Method }

// Method declares a method of a type whose state is an S.
func Method[S, A, R any](t *spec.Type, name string, f func(*S, running.Ctx, A) (R, error)) Op[A, R] {
	return declare(t, name, false, f)
}

// View declares a view of a type whose state is an S.
func View[S, A, R any](t *spec.Type, name string, f func(*S, A) (R, error)) Op[A, R] {
	return declare(t, name, true, func(s *S, _ running.Ctx, arg A) (R, error) { return f(s, arg) })
}

func declare[S, A, R any](t *spec.Type, name string, view bool, f func(*S, running.Ctx, A) (R, error)) Op[A, R] {
	argument := erased.TypeFor[A]()
	m := t.Declare(name, view, true, spec.Signature{Argument: argument, Result: erased.TypeFor[R](), NewArgumentCodec: argument.NewCodec})
	m.Run = func(state any, h *spec.Handle, data []byte) ([]byte, error) {
		c := running.FromHandle(h)
		arg, unknown, err := erased.Decode[A](m.Args, data)
		if unknown || err != nil {
			if err := c.ReportArgument(m, data, err); err != nil {
				return nil, err
			}
		}
		r, err := f(state.(*S), c, arg)
		if err != nil {
			return nil, err
		}
		return m.CompactResult(erased.Append(m.Results, nil, r))
	}
	return Op[A, R]{m}
}

// encode returns the fields Arg and Empties of a message.
func (op Op[A, R]) encode(arg A) (data, empties []byte, err error) {
	if op.Err != nil {
		return nil, nil, op.Err
	}
	data, err = erased.Append(op.Args, nil, arg)
	if op.Args.HasEmpties() {
		empties = op.Args.Empties(new(arg))
	}
	return data, empties, callerr.WithOutcome(err, callerr.NotHandled)
}

// Call calls the method of an entity, and waits for its result.
func (op Op[A, R]) Call(ctx context.Context, to *send.Client, id string, arg A) (r R, _ error) {
	data, empties, err := op.encode(arg)
	if err == nil {
		data, err = to.Call(ctx, op.Method, id, send.Draft{Payload: data}, empties)
	}
	if err != nil {
		return r, err
	}
	r, _, err = erased.Decode[R](op.Results, data)
	return r, callerr.WithOutcome(err, callerr.Unknown)
}

// Bind returns the call with an argument, for a message, a timer or a reminder.
func (op Op[A, R]) Bind(arg A) *spec.Bound {
	data, empties, err := op.encode(arg)
	return &spec.Bound{Method: op.Method, Message: message.Message{Method: op.Name, Arg: data, Empties: empties}, Err: err}
}

// An Update is a view's result at one sequence number of its entity.
type Update[R any] struct {
	Seq     int64
	Value   R
	Deleted bool // the entity was deleted at Seq, and Value is zero
}

// Watch yields the result of a view whenever the entity has changed since the sequence number
// after; see [query.Watch].
func (op Op[A, R]) Watch(ctx context.Context, to *send.Client, id string, arg A, after int64) iter.Seq2[Update[R], error] {
	return func(yield func(Update[R], error) bool) {
		query.Watch(ctx, to, op.Bind(arg), id, after, func(u live.Update, err error) bool {
			typed := Update[R]{Seq: u.Seq, Deleted: u.Deleted}
			if u.Value != nil {
				typed.Value = *u.Value.(*R)
			}
			return yield(typed, err)
		})
	}
}

// AwaitDelivery waits until an entity has handled the messages that are stored for it now. A reader
// so sees the effect of a commit that it already knows of.
func AwaitDelivery(ctx context.Context, n work.Node, typ, id string) error {
	stopped, err := inbox.Of(n).AwaitDelivery(ctx, typ, id)
	if stopped {
		return shard.ErrEnded
	}
	return err
}
