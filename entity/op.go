package entity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/wire"
)

// None is the argument or result of a method that needs none.
type None = struct{}

// An Op calls a method of the entity with the given ID and returns its result. After a timeout the
// method may have run, or may still run; see [WithKey].
type Op[S, A, R any] func(ctx context.Context, to *Client[S], id string, arg A) (R, error)

type method[S any] struct {
	run    func(*S, Ctx, []byte) ([]byte, error)
	schema string
}

// Method declares an operation. Its name identifies it between nodes. If f returns an error, the
// caller receives it, and a durable entity's state is unchanged. A panic restarts the entity.
// [Type.Join] fails if A or R cannot be encoded.
func Method[S, A, R any](t *Type[S], name string, f func(*S, Ctx, A) (R, error)) Op[S, A, R] {
	args, argErr := wire.NewValue[A](name+"/argument", t.model.Codec)
	results, resultErr := wire.NewValue[R](name+"/result", t.model.Codec)
	invalid := errors.Join(argErr, resultErr)
	if _, taken := t.methods[name]; taken || f == nil {
		invalid = fmt.Errorf("method %q is nil or declared twice", name)
	}
	if invalid != nil {
		t.err = errors.Join(t.err, invalid)
		return func(context.Context, *Client[S], string, A) (r R, err error) { return r, invalid }
	}
	t.methods[name] = method[S]{schema: args.Schema() + results.Schema(), run: func(s *S, c Ctx, data []byte) ([]byte, error) {
		arg, _, err := args.Decode(data)
		if err != nil {
			return nil, err
		}
		r, err := f(s, c, arg)
		if err != nil {
			return nil, err
		}
		return results.Append(nil, &r)
	}}
	return func(ctx context.Context, to *Client[S], id string, arg A) (r R, err error) {
		m := Message{Method: name}
		if m.Arg, err = args.Append(nil, &arg); err != nil {
			return r, err
		}
		if to != nil && to.capture != nil {
			to.of, *to.capture = t, m
			return r, nil
		}
		data, err := to.call(ctx, t, id, m)
		if err == nil {
			r, _, err = results.Decode(data)
		}
		return r, err
	}
}

// message returns what the Op would send. An Op is a function, so the way to ask is to call it.
func (op Op[S, A, R]) message(ctx context.Context, arg A) (*Type[S], Message, error) {
	probe := Client[S]{capture: new(Message)}
	_, err := op(ctx, &probe, "", arg)
	return probe.of, *probe.capture, err
}

// Send calls the method without waiting for it, and logs its error on the entity's node. The
// message is lost if the sending node crashes. Inside a method, pass its Ctx: the message then
// leaves only after that method has succeeded and committed.
func (op Op[S, A, R]) Send(ctx context.Context, to *Client[S], id string, arg A) error {
	t, m, err := op.message(ctx, arg)
	if err != nil {
		return err
	}
	return to.send(ctx, t, id, m)
}

// After calls the method on the current entity after d, replacing any timer of that name. The
// timer starts if the current method succeeds. It is not stored: it ends when the entity moves,
// fails or is passivated.
func (op Op[S, A, R]) After(c Ctx, timer string, d time.Duration, arg A) {
	op.schedule(c, arg, func(a *actor.Ctx[Message], m Message) error { return a.Schedule(timer, max(d, 0), m) })
}

// Every is like After, but repeats until [Ctx.Cancel]. d must be positive.
func (op Op[S, A, R]) Every(c Ctx, timer string, d time.Duration, arg A) {
	if d <= 0 {
		c.call.fail(fmt.Errorf("timer %q: %w", timer, actor.ErrBadDuration))
	}
	op.schedule(c, arg, func(a *actor.Ctx[Message], m Message) error { return a.Every(timer, d, m) })
}

func (op Op[S, A, R]) schedule(c Ctx, arg A, start func(*actor.Ctx[Message], Message) error) {
	t, m, err := op.message(c, arg)
	if err == nil && t.model.Name != c.call.site.name {
		err = fmt.Errorf("%w: a timer of %s cannot call a method of %s", ErrUnknownMethod, c.call.site.name, t.model.Name)
	}
	c.call.fail(err)
	m.Timer = true
	c.call.timers = append(c.call.timers, func() {
		_ = start(c.call.actor, m) // fails only if the entity is stopping, which ends its timers
	})
}
