// Package replica keeps a copy of keyed values on every node of a cluster. Any node reads and
// writes them without a leader or a database, also during a partition. The values are types of
// package crdt, or an application's own, so concurrent updates merge.
//
// A node holds copies from its first call of [Open] or [Start]. It holds values of an application's
// own type from its first Open with that type. Make these calls on every node at startup.
package replica

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"
	"unicode/utf8"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/replica/internal/replicator"
)

const (
	// MaxKey is the maximum length of a key in bytes.
	MaxKey = 1024
	// MaxValue is the maximum encoded size of a key and its value. If a quarter of the transport's
	// frame size is less, that is the limit.
	MaxValue = replicator.MaxValue
	// DefaultTimeout applies to calls whose context has no deadline.
	DefaultTimeout = 5 * time.Second
)

var (
	// ErrType means that the key holds another type than it was opened with.
	ErrType = replicator.ErrType
	// ErrDeleted means that the key is deleted. See [Key.Delete].
	ErrDeleted = replicator.ErrDeleted
	// ErrTooLarge means that an update was refused because the value would exceed [MaxValue].
	ErrTooLarge = replicator.ErrTooLarge
	// ErrReserved means that a key's name begins with "troupe.". Such keys hold shard placement.
	ErrReserved = errors.New(`replica: names that begin with "troupe." are reserved`)
	// ErrUnconfirmed means that a write was applied on this node, but the other nodes or the store
	// did not confirm it in time. It continues to spread; repeating it would apply it twice. To wait
	// for it again, call [Key.Update] with a function that changes nothing.
	ErrUnconfirmed = errors.New("replica: the write is not confirmed and may still take effect")
)

// A Level is a consistency level: the number of nodes, including this one, that a call waits for.
type Level int

const (
	// Local uses only this node's copy. Other nodes receive a write in the background.
	Local Level = 1
	// Majority waits for more than half of the members, or for All if that is fewer. A Majority read
	// sees every completed Majority write.
	Majority Level = replicator.Majority
	// All waits for every member, except those that answer that they hold no copy of the type.
	All Level = replicator.All
)

// Nodes returns the level that waits for n nodes, even if the cluster has fewer. n must be positive.
func Nodes(n int) Level { return Level(max(n, 0)) }

// An Option configures a key. Use the same options on all nodes.
type Option func(*options)

type options struct {
	ttl      time.Duration
	durable  bool
	reserved bool
}

// AllowReserved lets Troupe's own packages use the names that begin with "troupe.".
func (o *options) AllowReserved() { o.reserved = true }

// TTL makes the key expire when it has not been updated for d, which must be well above the
// difference between the nodes' clocks. It then reads as empty. Zero means no expiry. An update
// never shortens a key's life.
func TTL(d time.Duration) Option { return func(o *options) { o.ttl = d } }

// Durable also keeps the key in troupe.Config.Store, so that it survives a stop of all nodes. A
// write at any level then returns only once it is stored.
func Durable() Option { return func(o *options) { o.durable = true } }

// A Key is a node's handle on one replicated value. It is safe for concurrent use, is cheap to
// open, and needs no closing.
type Key[T crdt.Value[T]] struct {
	s       *service
	name    string
	typ     *lattice.Type
	binding crdt.Binding[T]
	options
}

// Start makes the node hold copies of keys although it has opened none. It is idempotent.
func Start(n *troupe.Node) error {
	_, err := serviceOf(n)
	return err
}

// Open returns a handle on a key, without waiting for other nodes. The first update creates the key
// and fixes its type. Open returns [ErrType] if this node already knows of another type; otherwise
// a later call does. A name that begins with "troupe." is refused with [ErrReserved].
func Open[T crdt.Value[T]](n *troupe.Node, name string, opts ...Option) (*Key[T], error) {
	k := &Key[T]{name: name}
	for _, o := range opts {
		o(&k.options)
	}
	if err := k.open(n); err != nil {
		return nil, k.failed("open", err)
	}
	return k, nil
}

func (k *Key[T]) open(n *troupe.Node) (err error) {
	switch {
	case k.name == "" || len(k.name) > MaxKey || !utf8.ValidString(k.name) || strings.ContainsRune(k.name, 0):
		return fmt.Errorf("a key must be 1 to %d bytes of UTF-8 without NUL", MaxKey)
	case strings.HasPrefix(k.name, "troupe.") && !k.reserved:
		return ErrReserved
	case k.ttl != 0 && k.ttl < time.Millisecond:
		return fmt.Errorf("TTL is %v; it must be zero or at least 1ms", k.ttl)
	case k.durable && n.Store() == nil:
		return errors.New("a durable key requires troupe.Config.Store")
	}
	if k.binding, err = crdt.Bind[T](); err != nil {
		return err
	}
	if k.s, err = serviceOf(n); err != nil {
		return err
	}
	if k.durable {
		k.s.storage.activate()
	}
	return k.s.do(func(c *replicator.Core) error {
		if k.typ, err = c.Register(k.binding.Type); err == nil {
			_, err = c.Get(k.name, k.typ)
		}
		return unlessDeleted(err)
	})
}

func unlessDeleted(err error) error {
	if errors.Is(err, ErrDeleted) {
		return nil
	}
	return err
}

func (k *Key[T]) failed(verb string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s key %.100q: %w", verb, k.name, err)
}

// call runs f with a deadline, after loading the key if it is durable.
func (k *Key[T]) call(ctx context.Context, verb string, level Level, f func(context.Context) error) error {
	if level == 0 || level < All {
		return k.failed(verb, errors.New("invalid level: use Local, Majority, All or a positive number of Nodes"))
	}
	ctx, cancel := wake.WithDefaultTimeout(ctx, DefaultTimeout)
	defer cancel()
	err := ctx.Err()
	if err == nil && k.durable {
		err = k.s.storage.load(ctx, k.name, k.typ)
	}
	if err == nil {
		err = f(ctx)
	}
	return k.failed(verb, err)
}

// Get returns the merged value of the nodes that level requires, after updating those that were
// behind. A key that does not exist has the zero value.
func (k *Key[T]) Get(ctx context.Context, level Level) (T, error) {
	s, err := k.state(ctx, level)
	if err != nil {
		var zero T
		return zero, err
	}
	return k.binding.Wrap(s), nil
}

func (k *Key[T]) state(ctx context.Context, level Level) (s lattice.State, err error) {
	err = k.call(ctx, "get", level, func(ctx context.Context) error {
		if err := k.s.request(ctx, k.name, k.typ, level, true, nil); err != nil {
			return err
		}
		e, err := k.s.get(k.name, k.typ)
		if e == nil {
			s = k.typ.Zero()
		} else {
			s = e.State
		}
		return err
	})
	return s, err
}

// Update calls change once with this node's value, merges the result into it, and waits until the
// nodes that level requires have it. It does not read from other nodes first. On a timeout after
// the change, the error wraps [ErrUnconfirmed]. If change uses a value that cannot be encoded,
// nothing changes and the error wraps [crdt.ErrUnencodable].
//
// A node runs the changes of one key one at a time, so change must not update that key. It must not
// keep the Writer.
func (k *Key[T]) Update(ctx context.Context, level Level, change func(*crdt.Writer, T) T) error {
	return k.call(ctx, "update", level, func(ctx context.Context) error {
		var update *replicator.Edit
		err := k.s.edit(ctx, k.name, k.typ, func(e *replicator.Edit) error {
			update = e
			v, err := k.apply(change, e)
			e.State, e.Delta, e.TTL, e.Durable, e.Gossip = v.State, v.Delta, k.ttl, k.durable, level == Local
			return err
		})
		if err != nil {
			return err
		}
		return k.confirm(ctx, level, update)
	})
}

// apply runs change. The methods of package crdt panic on an argument that cannot be encoded, which
// may be a client's input.
func (k *Key[T]) apply(change func(*crdt.Writer, T) T, e *replicator.Edit) (v lattice.Value, err error) {
	defer func() {
		if p := recover(); p != nil {
			if err, _ = p.(error); !errors.Is(err, crdt.ErrUnencodable) {
				panic(p)
			}
		}
	}()
	return k.binding.Unwrap(change((*crdt.Writer)(&e.Writer), k.binding.Wrap(e.State)))
}

// Delete deletes the key on all nodes. It wins against concurrent updates and is idempotent. Get
// and Update return [ErrDeleted] for an hour, or longer while the membership is unstable; then the
// name is free again.
func (k *Key[T]) Delete(ctx context.Context, level Level) error {
	return k.call(ctx, "delete", level, func(ctx context.Context) error {
		err := k.s.edit(ctx, k.name, k.typ, func(e *replicator.Edit) error {
			e.State, e.Durable, e.Gossip = nil, k.durable, level == Local
			return nil
		})
		if unlessDeleted(err) != nil {
			return err
		}
		return unlessDeleted(k.confirm(ctx, level, nil))
	})
}

func (k *Key[T]) confirm(ctx context.Context, level Level, update *replicator.Edit) error {
	e, err := k.s.get(k.name, k.typ)
	// Another handle may have made the key durable.
	if err = unlessDeleted(err); e != nil && e.Durable && k.s.node.Store() != nil {
		err = k.s.storage.save(ctx, k.name, k.typ)
	}
	if err == nil {
		err = k.s.request(ctx, k.name, k.typ, level, false, update)
	}
	if err == nil && level != Local {
		_, err = k.s.get(k.name, k.typ) // a reply may have brought a tombstone
	}
	if unlessDeleted(err) == nil || errors.Is(err, ErrType) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnconfirmed, err)
}

// Subscribe yields this node's value at once and after each change. A slow consumer skips to the
// latest value. The sequence ends with an error when ctx ends, the key is deleted or the node stops.
func (k *Key[T]) Subscribe(ctx context.Context) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		changed, stop := k.s.watch(k.name)
		defer stop()
		var last lattice.State
		var summary lattice.Summary // of last
		for {
			s, err := k.state(ctx, Local)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			next := summary.After(last, s)
			if next != summary && !yield(k.binding.Wrap(s), nil) {
				return
			}
			last, summary = s, next
			select {
			case <-changed:
			case <-ctx.Done():
			case <-k.s.ctx.Done():
			}
		}
	}
}
