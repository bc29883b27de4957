// Package entity runs structs with methods as entities on a cluster.
//
// Declare a type with [InMemory], [Stored] or [EventSourced], and its operations with [Method].
// Call [Type.Join] on every node. An operation can then be called from any node; each entity runs
// one method at a time.
//
// Arguments, results and errors are always encoded, so an entity behaves the same on one node as
// on many. A durable entity replies only after its commit and applies a redelivered command once.
// Use [WithKey] to make your own retries safe too.
package entity

import (
	"context"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
)

// Error is a constant error that errors.Is recognizes in the caller. Other errors keep only their
// text, unless they are registered with wire.RegisterError. Troupe's own errors have this type too;
// use [OutcomeOf] to recognize a method's rejection.
type Error = actor.Error

// Errors of a call.
const (
	// ErrCycle means that a method called an entity that is waiting for that method.
	ErrCycle = Error("entity: call cycle")
	// ErrUnknownMethod means that the entity's node does not declare the operation.
	ErrUnknownMethod = Error("entity: unknown method")
	// ErrNotJoined means that the client is nil, or that [Type.On] found none.
	ErrNotJoined = Error("entity: type is not joined on this node")
	// ErrKeyReused means that the key given to [WithKey] was used for a different call.
	ErrKeyReused = persist.ErrKeyReused
	// ErrTemporary, wrapped in a method's error, lets a retry with the same key run the method again.
	// A durable message then waits for up to 24 h; see [Attempts].
	ErrTemporary = persist.ErrTemporary
)

// DefaultTimeout is the deadline of a call whose context has none, and of sends and timers.
const DefaultTimeout = 30 * time.Second

// A Type is a kind of entity whose state is an S. A new entity has the zero S. Declare all its
// methods before the first Join.
type Type[S any] definition

// InMemory declares entities that lose their state when they move, fail or are passivated; but see [KeepOnMove].
//
// If their node freezes or is cut off, they do not answer for about 25 s, until it has been removed and the downing
// margin has passed. On a cluster with a store, set FastFailover in their [Sharding] to reduce that to about 4 s.
func InMemory[S any](name string, options ...Option) *Type[S] {
	return (*Type[S])(define(name, erased.TypeFor[S](), false, options))
}

// Stored declares entities whose whole state is saved after each method that changes it.
func Stored[S any](name string, options ...Option) *Type[S] {
	return (*Type[S])(define(name, erased.TypeFor[S](), true, options))
}

// EventSourced declares entities whose methods call [Ctx.Emit] instead of changing the state.
// apply folds an event into the state; it must be deterministic and have no other effect. Declare
// each event type with [Event].
func EventSourced[S any](name string, apply func(state *S, event any), options ...Option) *Type[S] {
	t := Stored[S](name, options...)
	if apply != nil {
		t.apply = func(state, event any) { apply(state.(*S), event) }
	}
	return t
}

// Sharding holds a type's placement, passivation and buffer settings. Join sets Name, Start and
// Protocol.
type Sharding = shard.Type[Message]

// Join registers the type on a node, and reports any error in its declaration. A durable type
// needs a store in troupe.Config. At most one Sharding may be given.
func (t *Type[S]) Join(n *troupe.Node, sharding ...Sharding) (*Client[S], error) {
	c, err := (*definition)(t).join(n, sharding)
	return (*Client[S])(c), err
}

// On returns the type's client on the node that runs a method, for calls between entities. In a [Transaction],
// its calls and sends are part of that until the method returns, whatever their context.
func (t *Type[S]) On(c Ctx) *Client[S] { return (*Client[S])((*definition)(t).on(c)) }

// From is [Type.On] for the context of a task, a workflow's step, a method, an AfterCommit function or [Join]. In a
// task or a step, it waits up to 5 s for a starting node to join the type. If there is no client, calls
// with the result fail with [ErrNotJoined].
func (t *Type[S]) From(ctx context.Context) *Client[S] {
	return (*Client[S])((*definition)(t).from(ctx))
}

// Schema validates the declaration and describes its operations and stored formats. To fail a
// test on incompatible changes only, use entitytest.CheckSchema.
func (t *Type[S]) Schema() (text string, err error) { return (*definition)(t).schema() }

// Declaration is [Type.Schema] as a structure. It is for Troupe's own packages.
func (t *Type[S]) Declaration() (d structure.Declaration, err error) {
	return (*definition)(t).declaration()
}
