// Package crdt provides conflict-free replicated data types: values that nodes change independently
// and that become equal once the nodes have merged each other's changes. Package replica
// distributes them in a cluster.
//
// Values are immutable and safe for concurrent use. The zero value of each type is empty, and a
// change returns a new value that shares memory with the old one. The package does no I/O and reads
// no clock.
//
// Elements, map keys and register values are held encoded, by the rules of [wire.CBOR], and are
// equal if their encodings are. Elements and keys omit zero fields, so they stay equal when their
// struct gains a field. Iteration follows the order of the encodings, which for strings is byte
// order, and skips entries that another version of the program wrote with incompatible field types.
//
// A method panics if its argument cannot be encoded. replica.Open and [Marshal] return an error for
// such a type, and replica's Update for such a value.
package crdt

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// Value is the constraint on replicated types. Merge must be commutative, associative and
// idempotent, must not modify its operands, and must treat the zero value as empty. Package
// crdttest checks this.
//
// An application's type is encoded by the rules of [wire.CBOR] and may have fields of this
// package's types. Nodes identify it by its Go name without the package, or by the result of an
// optional method TypeName() string. The same applies to struct elements.
type Value[T any] interface {
	Merge(T) T
}

// A Pruner is a Value that holds entries per node and can discard those of removed nodes.
type Pruner[T any] interface {
	// Nodes returns the nodes that have entries.
	Nodes() []Node
	// Prune transfers the entries of a removed node to the writer. Exactly one replica does so.
	Prune(removed Node, into *Writer) T
	// Forget discards the entries of a node that another replica has pruned.
	Forget(removed Node) T
}

// A Node identifies a writer within a value. It is a hash of the writer's troupe.ID.
type Node = lattice.Node

// NodeOf returns the Node for a troupe.ID.
func NodeOf(id member.ID) Node { return lattice.NodeOf(id) }

// A Writer attributes changes to one node. Package replica passes one to each update. A node must
// always change its latest value. A Writer is not safe for concurrent use.
type Writer lattice.Writer

// NewWriter returns a writer for a troupe.ID, for use without package replica. Use one Writer for
// all changes of that ID.
func NewWriter(id member.ID) *Writer { return (*Writer)(lattice.NewWriter(id)) }

// SetTime sets the time of the following register writes.
func (w *Writer) SetTime(now time.Time) { w.Now = now.UnixNano() }

func (w *Writer) raw() *lattice.Writer { return (*lattice.Writer)(w) }

// A Delta holds changes of a T. It is usually much smaller than the value.
type Delta[T any] struct{ d lattice.Delta }

// Join returns d followed by later.
func (d Delta[T]) Join(later Delta[T]) Delta[T] { return Delta[T]{d.d.Join(later.d)} }

// builtin is implemented by pointers to this package's types. The argument of core excludes an
// application's struct that embeds one of them.
type builtin[T any] interface {
	core(*T) *lattice.Value
	describe() (lattice.Type, error)
}

// base has the methods of every type T in this package.
type base[T any] struct {
	_ [0]func() // == would compare pointers
	v lattice.Value
}

func (b *base[T]) core(*T) *lattice.Value { return &b.v }

func wrap[T any](v lattice.Value) (t T) {
	*any(&t).(builtin[T]).core(nil) = v
	return t
}

func unwrap[T any](t T) lattice.Value { return base[T]{v: *any(&t).(builtin[T]).core(nil)}.value() }

// value returns b.v with a state that is not nil.
func (b base[T]) value() lattice.Value {
	if b.v.State == nil {
		b.v.State = must(bind[T]()).Type.Zero()
	}
	return b.v
}

func (b base[T]) then(next lattice.Value) T { return wrap[T](b.v.Then(next)) }

// Merge returns a value with the changes of both. The result has no delta.
func (b base[T]) Merge(other T) T {
	return wrap[T](lattice.Value{State: b.value().State.Merge(unwrap(other).State)})
}

// MarshalBinary is [Marshal].
func (b base[T]) MarshalBinary() ([]byte, error) { return marshal(wrap[T](b.v)) }

// UnmarshalBinary is [Unmarshal].
func (b *base[T]) UnmarshalBinary(data []byte) error {
	t, err := unmarshal[T](data)
	if err == nil {
		b.v = unwrap(t)
	}
	return err
}

// tracked adds deltas and pruning to base.
type tracked[T any] struct{ base[T] }

// Delta returns the changes since the last ResetDelta or merge, if any were recorded.
func (t tracked[T]) Delta() (Delta[T], bool) {
	d := t.value().Pending()
	return Delta[T]{d}, d.Len() > 0
}

// ResetDelta returns the same value without a delta.
func (t tracked[T]) ResetDelta() T { return wrap[T](lattice.Value{State: t.v.State}) }

// MergeDelta applies another replica's changes. It changes nothing and returns false if an earlier
// delta that d depends on is missing. Deltas do not replace an occasional Merge: a removal that
// arrives before another node's addition takes effect only then.
func (t tracked[T]) MergeDelta(d Delta[T]) (T, bool) {
	s := t.value().State
	if !d.d.Follows(s) {
		return wrap[T](t.v), false
	}
	return wrap[T](lattice.Value{State: d.d.Apply(s)}), true
}

// Nodes implements [Pruner].
func (t tracked[T]) Nodes() []Node { return lattice.Nodes(t.v.State) }

// Prune implements [Pruner]. In sets and maps it adds the removed node's elements again, so it wins
// against a concurrent removal.
func (t tracked[T]) Prune(removed Node, into *Writer) T {
	return wrap[T](lattice.Prune(t.v, removed, into.raw()))
}

// Forget implements [Pruner].
func (t tracked[T]) Forget(removed Node) T {
	return wrap[T](lattice.Value{State: lattice.Forget(t.v.State, removed)})
}

// as returns s as an S, which is empty if s is nil.
func as[S lattice.State](s lattice.State) S {
	typed, _ := s.(S)
	return typed
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
