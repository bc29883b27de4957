package actor

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// Start returns an actor's first behavior. It runs again at each restart; release its resources
// with [Ctx.Cleanup]. An error is a failure of the actor.
type Start[M any] func(c *Ctx[M]) (Behavior[M], error)

// Behavior handles one message at a time. A returned error (other than [ErrUnhandled]) and a panic are failures: the
// message becomes a dead letter, a request in it fails with that error, and supervision decides about the actor.
type Behavior[M any] func(c *Ctx[M], m M) error

// A Door is the sink behind a Ref, such as a [Cell] or an entity type. It is extension API. If it
// is also a [Host], asks reuse that system's memory. An optional method Explain(key string) string
// supplies [AskError.Waited]. An optional method DeliverWait, like [Cell.DeliverWait], lets
// [Ref.TellWait] wait for capacity; a wrapper of a door should have it if the door does.
type Door[M any] interface {
	// Deliver hands m over for key (an entity id; empty for plain actors). nil means handed over;
	// an error means not accepted. It does not block unless documented.
	Deliver(ctx context.Context, key string, m M) error
	// Describe names the recipient for logs and errors.
	Describe(key string) string
}

// Ref is the address of an actor that understands M. Refs are small values; two are == when they mean the same actor.
type Ref[M any] struct {
	door Door[M]
	key  string
}

// NewRef is for packages that route messages, like sharding and remote refs: key is given back to d with each message.
func NewRef[M any](d Door[M], key string) Ref[M] { return Ref[M]{d, key} }

// Tell sends m without waiting for it to be handled. An error means that m was not accepted; to
// confirm processing, use [Ask]. Telling a local actor neither blocks nor allocates, and works with
// a cancelled context. The zero Ref returns [ErrStopped].
func (r Ref[M]) Tell(ctx context.Context, m M) error {
	if r.door == nil {
		return ErrStopped
	}
	return r.door.Deliver(ctx, r.key, m)
}

// Door returns the sink behind r, or nil for the zero Ref. It is extension API.
func (r Ref[M]) Door() Door[M] { return r.door }

// IsZero reports whether r is the zero Ref, which has no actor behind it.
func (r Ref[M]) IsZero() bool { return r.door == nil }

// String names the recipient: the path of a local actor, type and id of an entity.
func (r Ref[M]) String() string { return askstate.Recipient{Door: r.door, Key: r.key}.String() }

// A blockingDoor is a [Door] that can wait for capacity.
type blockingDoor[M any] interface {
	Door[M]
	// DeliverWait is Deliver, except that it waits while the recipient is full, until ctx ends at the latest. Its error then wraps
	// both ErrFull, with the setting that bounds the recipient, and the error of ctx.
	DeliverWait(ctx context.Context, key string, m M) error
}

// TellWait is Tell with backpressure: if the mailbox is full, it waits in arrival order until half
// of it is free. An error means that m was not accepted: ErrStopped, or ErrFull joined with the
// error of ctx. If the [Door] has no method DeliverWait, it does not wait.
//
// In a handler it blocks only that actor. Actors that wait for each other's mailboxes deadlock
// until their contexts end, so use a deadline.
func (r Ref[M]) TellWait(ctx context.Context, m M) error {
	if r.door == nil {
		return ErrStopped
	}
	err := r.door.Deliver(ctx, r.key, m)
	if err == nil || !errors.Is(err, ErrFull) {
		return err
	}
	if blocking, ok := r.door.(blockingDoor[M]); ok { // This comes last, because it costs as much as a message.
		err = blocking.DeliverWait(ctx, r.key, m)
	}
	return err
}
