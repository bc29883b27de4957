package entity

import (
	"context"
	"errors"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file is extension API, for packages that build on entities, as package workflow does.

// An Encoded is a call of a durable type with its argument encoded. Only the deprecated [Op.Encode] and [SendEncoded] use it.
type Encoded struct {
	Type, Method string
	Arg          []byte
}

// Raw, as the value of a [Result], keeps a result of any type encoded. It is extension API.
type Raw []byte

// Encode returns the call that op would make, and a function that decodes its result.
//
// Deprecated: It serves Troupe's own packages. Pass the Op itself to [Request], workflow.Call or outbox.Send.
func (op Op[S, A, R]) Encode(arg A) (_ Encoded, decode func(Raw) (R, error), err error) {
	b := bind(context.Background(), op, arg)
	call, err := b.encoded()
	if err != nil {
		return Encoded{}, nil, err
	}
	return call, func(data Raw) (r R, err error) {
		_, err = b.method.results.Decode(data, &r)
		return r, err
	}, nil
}

func (b *boundCall) encoded() (Encoded, error) {
	if b.err != nil {
		return Encoded{}, b.err
	}
	t := b.method.of
	if !t.durable {
		return Encoded{}, fmt.Errorf("%w: %s", ErrNotDurable, t.name)
	}
	m := t.compact(b.message)
	return Encoded{t.name, m.Method, m.argument()}, nil
}

// SendEncoded is [Request] for an encoded call, or [Op.SendDurable] in a method if done is nil.
//
// Deprecated: It serves Troupe's own packages. Use [Request] or [Op.SendDurable].
func SendEncoded[S any](c Ctx, call Encoded, id string, done Op[S, Result[Raw], None]) TaskID {
	m := Message{Method: call.Method, Arg: call.Arg, Caller: c.call.message.Caller}
	if done != nil {
		return c.call.request(request{ID: newTaskID("")}, call.Type, id, m, resultMethod(c.call, bindResult(c, done), nil))
	}
	c.call.remind(func(tx transaction) error { return messagesOf(call.Type).Post(tx, id, m) })
	return ""
}

// InMethod reports whether ctx belongs to a running method.
//
// Deprecated: It serves Troupe's own packages. Give code that needs a running method a parameter of type [Ctx].
func InMethod(ctx context.Context) bool {
	c, ok := ctx.Value(callKey{}).(*call)
	return ok && c.running()
}

// Locate is shard.Local.Locate.
//
// Deprecated: It serves Troupe's own packages. Use ShardOf and Home of [Client.Region].
func (c *Client[S]) Locate(id string) (owner troupe.ID, err error) { return c.locate(id) }

// Node returns what stands for a node in the Sandbox.
//
// Deprecated: It serves Troupe's own packages. Pass the Sandbox itself wherever a [Host] is expected.
func (s *Sandbox) Node() work.Node { return s.node }

// PolicyOf returns the retry policy that options set.
//
// Deprecated: It serves Troupe's own packages. Pass the options to [NewTask] or to workflow.Step.
func PolicyOf(options []Option) (work.Policy, error) {
	s := apply(options)
	if s.parallel != 0 || !s.forTask() || s.Codec != nil {
		return work.Policy{}, errors.New("the options of a step are Attempts, RetryFor, Backoff, Timeout and Interruptible, a limit and Priority")
	}
	return s.policy()
}

// Describe returns the names of an operation's type and method, and whether the type is durable. The
// names are empty if its declaration is invalid.
//
// Deprecated: It serves Troupe's own packages. An interceptor and gateway.Call have the names of each call.
func (op Op[S, A, R]) Describe() (typ, method string, durable bool) {
	return bind(context.Background(), op, *new(A)).describe() // the argument is not used
}

//go:noinline
func (b *boundCall) describe() (typ, method string, durable bool) {
	if b.method == nil {
		return "", "", false
	}
	return b.method.of.name, b.method.name, b.method.of.durable
}
