package entity

import (
	"context"
	"iter"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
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
	ErrCycle = callerr.ErrCycle
	// ErrUnknownMethod means that the entity's node does not declare the operation.
	ErrUnknownMethod = callerr.ErrUnknownMethod
	// ErrNotJoined means that the client is nil, that the node has not joined the type, or that
	// the context of a call to a declaration carries no node; see [Target].
	ErrNotJoined = callerr.ErrNotJoined
	// ErrKeyReused means that the key given to [WithKey] was used for a different call.
	ErrKeyReused = persist.ErrKeyReused
	// ErrTemporary, wrapped in a method's error, lets a retry with the same key run the method again.
	// A durable message then waits for up to 24 h; see [Attempts].
	ErrTemporary = persist.ErrTemporary
)

// ErrNotDurable means that a durable message or a reminder involves an in-memory type.
const ErrNotDurable = callerr.ErrNotDurable

// ErrOverloaded means that a call was refused, and has had no effect: its outcome is [NotHandled]. Repeat it after a pause.
//
// A long wait alone never causes it. An entity, or a type that waits for the database, refuses calls only after most of
// those that it began have lost their callers before the reply. Sends, stored messages and the calls within a
// transaction are never refused. The start of a run can be refused while the database keeps its workflow's begun runs waiting.
const ErrOverloaded = persist.ErrOverloaded

// DefaultTimeout, which is 30 s, is the deadline of a call whose context has none, and of sends and
// timers.
const DefaultTimeout = spec.DefaultTimeout

// A Type is a kind of entity whose state is an S. A new entity has the zero S. Declare all its
// methods before the first Join.
type Type[S any] definition

// InMemory declares entities that lose their state when they move, fail or are passivated; but see [KeepOnMove].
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
		(*definition)(t).setApply(func(state, event any) { apply(state.(*S), event) })
	}
	return t
}

//go:noinline
func define(name string, state erased.Type, durable bool, options []Option) *definition {
	t := spec.NewType(name, state, durable, spec.Apply(options...))
	return &definition{spec.Hide(t), new(joinFunc(func(host Host, sharding Sharding) (err error) {
		if s, ok := host.(*Sandbox); ok {
			_, err = revealSandbox(s).Join(t, hosting.IdleOf(sharding))
		} else {
			_, err = hosting.Join(t, host.(*troupe.Node), sharding)
		}
		return err
	}))}
}

//go:noinline
func (t *definition) setApply(apply func(state, event any)) { revealType(t).Apply = apply }

// Sharding holds a type's placement, passivation and buffer settings. The zero value suits most types. These are
// its fields and their defaults, and [shard.Type] describes each in full.
//
// Placement:
//
//	Shards             1000       the number of shards; 300 with a Ring, or that of the stored state
//	ShardOf            a hash     maps an ID to its shard
//	Role               any        only nodes with this role host the type
//	Ring               nil        places shards by a hash ring instead of a coordinator
//	Strategy           balanced   how the coordinator allocates shards
//	Replicated         false      the coordinator writes each allocation to a majority
//	RebalanceEvery     10 s       the interval of rebalancing; negative for never
//	RollOut            15 min     how long a rolling update may suspend rebalancing
//	HandOffTimeout     60 s       how long a move waits for running methods
//	ShardStartTimeout  2 s        until the coordinator repeats an assignment
//	Retry              2 s        until a request to the coordinator is repeated
//
// Activation and passivation:
//
//	Idle               2 min      passivates an entity without a message; negative for never
//	Limit              none       the number of active entities on a node
//	LimitBytes         none       the size of a durable type's active entities on a node
//	Evict              LRU        chooses the entity to passivate at a limit
//	Pool               none       limits that several types share
//	Always             none       the IDs of entities that run all the time
//	Remember           false      restarts active entities after a move or a crash
//	RecoverRate        1000       how many of those a node starts in a second
//	RecoverOpen        64         how many of those may be starting at once
//	Backoff            up to 5 s  the delay before a failed entity restarts
//
// Messages and diagnosis:
//
//	Mailbox            the node's     how many messages may wait for one entity
//	Buffer             100,000        the buffered and unacknowledged messages on a node
//	BufferBytes        256 MiB        their size
//	Delivery           at least once  the guarantee between nodes
//	DeliverWithin      5 min          how long a message may wait for an owner
//	Order              by arrival     returns a key by which an entity's messages are sorted
//	OrderWithin        100 ms         how long messages are held for that
//	Overdue            30 s           when a wait is reported
//	Observe            none           receives this node's events of sharding
//
// Join sets Name, Protocol, and Start or StartSized. Stop and Options are for users of package shard.
type Sharding = shard.Type[Message]

// Join registers the type on a node, and reports any error in its declaration. A durable type
// needs a store in troupe.Config. At most one Sharding may be given.
func (t *Type[S]) Join(n *troupe.Node, sharding ...Sharding) (*Client[S], error) {
	c, err := (*definition)(t).join(n, sharding)
	return (*Client[S])(c), err
}

//go:noinline
func (t *definition) join(n *troupe.Node, sharding []Sharding) (*client, error) {
	c, err := hosting.Join(revealType(t), n, sharding...)
	return hideClient(c), err
}

// On returns the type's client on the node that runs a method, for calls between entities. In a [Transaction],
// its calls and sends are part of that until the method returns, whatever their context.
func (t *Type[S]) On(c Ctx) *Client[S] { return (*Client[S])((*definition)(t).on(c)) }

//go:noinline
func (t *definition) on(c Ctx) *client { return hideClient(send.On(revealCall(c).Call, revealType(t))) }

// From is [Type.On] for any context that carries a node; see [Target]. In a
// task or a step, it waits up to 5 s for a starting node to join the type. If there is no client, calls
// with the result fail with [ErrNotJoined].
func (t *Type[S]) From(ctx context.Context) *Client[S] {
	return (*Client[S])((*definition)(t).from(ctx))
}

//go:noinline
func (t *definition) from(ctx context.Context) *client {
	return hideClient(send.From(ctx, revealType(t)))
}

// IDs returns a source for workflow.Sweep: [Client.IDs] for the IDs with a prefix. Its cost does not
// depend on the number of other entities. It needs a context for which [Type.From] works.
func (t *Type[S]) IDs(prefix string) func(ctx context.Context, after string) iter.Seq2[string, error] {
	return (*definition)(t).ids(prefix)
}

//go:noinline
func (t *definition) ids(prefix string) func(context.Context, string) iter.Seq2[string, error] {
	return func(ctx context.Context, after string) iter.Seq2[string, error] {
		return t.from(ctx).ids(ctx, prefix, after)
	}
}

// Schema validates the declaration and describes its operations and stored formats. To fail a
// test on incompatible changes only, use entitytest.CheckSchema.
func (t *Type[S]) Schema() (text string, err error) { return (*definition)(t).schema() }

//go:noinline
func (t *definition) schema() (string, error) { return revealType(t).Schema() }

// Declaration implements entitytest.Declared. The form of its result may change in any release.
func (t *Type[S]) Declaration() (d structure.Declaration, err error) {
	return (*definition)(t).declaration()
}

//go:noinline
func (t *definition) declaration() (structure.Declaration, error) { return revealType(t).Declaration() }
