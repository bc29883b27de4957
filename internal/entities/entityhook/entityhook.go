// Package entityhook has the operations of package entity that only Troupe's other packages use.
package entityhook

import (
	"context"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/work"
)

var entities = extension.Open((*entity.Sandbox)(nil))

// anyClient stands for a client of any type. All clients have one underlying type.
type anyClient = entity.Client[entity.None]

// invocation hides the types of an operation.
func invocation[S, A, R any](op entity.Op[S, A, R], arg A) func(context.Context, *anyClient) error {
	return func(ctx context.Context, to *anyClient) error {
		_, err := op(ctx, (*entity.Client[S])(to), "", arg)
		return err
	}
}

// Encode returns the call that op would make, and a function that decodes its result into an *R.
func Encode[S, A, R any](op entity.Op[S, A, R], arg A) (_ work.EncodedCall, decode func(data []byte, into any) error, err error) {
	return entities.Encode(invocation(op, arg))
}

// Describe returns the names of an operation's type and method, and whether the type is durable. The
// names are empty if its declaration is invalid.
func Describe[S, A, R any](op entity.Op[S, A, R]) (typ, method string, durable bool) {
	var unused A
	return entities.Describe(invocation(op, unused))
}

// Send is entity.Op.SendDurable in a method, for an encoded call.
func Send(c entity.Ctx, call work.EncodedCall, id string) { entities.Send(c, call, id) }

// Request is entity.Request for an encoded call. done must not be nil.
func Request[S, R, X any](c entity.Ctx, call work.EncodedCall, id string, done entity.Op[S, entity.Result[R], X]) entity.TaskID {
	withoutValue := entity.Result[R]{Err: entity.ErrTemporary} // any R can be left out
	return entities.Request(c, call, id, invocation(done, withoutValue))
}

// AfterTypes returns a declaration that entity.Join joins after all types. The context of join carries the node.
func AfterTypes(join func(context.Context, entity.Host) error) entity.Joinable {
	return entities.AfterTypes(func(host entity.Host, _ entity.Sharding) error {
		return join(work.WithComponents(context.Background(), host.Component), host)
	})
}

// InTransaction reports whether a run's method can make direct calls; see work.DirectResult.
func InTransaction(c entity.Ctx) bool { return entities.InTransaction(c) }

// TakesDirectCalls reports whether a direct call to an entity is worth an attempt.
func TakesDirectCalls(n work.Node, typ, id string) bool { return entities.TakesDirectCalls(n, typ, id) }

// CallDirectly makes a direct call. After an error, the method must fail.
func CallDirectly(c entity.Ctx, call work.EncodedCall, id string) (work.DirectResult, error) {
	return entities.CallDirectly(c, call, id)
}

// InMethod reports whether ctx belongs to a running method.
func InMethod(ctx context.Context) bool { return entities.InMethod(ctx) }

// Locate returns the node that hosts an entity, or the zero ID if that is not known yet.
func Locate[S any](in *entity.Client[S], id string) (owner troupe.ID, err error) {
	return entities.Locate((*anyClient)(in), id)
}

// NodeOf returns what stands for a node in a Sandbox.
func NodeOf(s *entity.Sandbox) work.Node { return entities.NodeOf(s) }

// PolicyOf returns the retry policy that the options of a step set.
func PolicyOf(options []entity.Option) (work.Policy, error) { return entities.PolicyOf(options) }
