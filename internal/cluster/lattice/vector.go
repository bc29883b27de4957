package lattice

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Node identifies a writer within a state: a 63-bit hash of its ID. The low bit is reserved for
// [Remnant], the versions in a [Counter], and removalMark.
type Node uint64

// NodeOf returns the Node of one incarnation.
func NodeOf(id member.ID) Node { return Node(Hash(AppendID(nil, id))) &^ 1 }

// Hash returns the first 64 bits of the SHA-256 of b.
func Hash(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// A Writer issues the versions of one node. All vectors share its counter, because the vector of an
// inner value is lost when its key is removed, and a version must never be issued twice.
type Writer struct {
	ID      member.ID
	Node    Node
	Version uint64 // the last one issued
	Now     int64  // Unix nanoseconds, for registers

	countVersion uint64 // of the counts that it changes, or zero; see Map.versionCounts
}

// NewWriter returns a writer that has issued nothing.
func NewWriter(id member.ID) *Writer { return &Writer{ID: id, Node: NodeOf(id)} }

func (w *Writer) next(seen Vector) Vector {
	w.Version = max(w.Version, seen.At(w.Node)) + 1
	return Vector{{w.Node, w.Version}}
}

// A Dot is one version, or one count, of a node.
type Dot struct {
	Node Node
	N    uint64
}

// A Vector is an immutable version vector, sorted by node, without zeros.
type Vector []Dot

// At returns the entry of n, or 0.
func (v Vector) At(n Node) uint64 {
	if only := v.only(n); only != nil {
		return only[0].N
	}
	return 0
}

func (v Vector) only(n Node) Vector {
	i, ok := slices.BinarySearchFunc(v, n, func(d Dot, n Node) int { return cmp.Compare(d.Node, n) })
	if !ok {
		return nil
	}
	return v[i : i+1]
}

// Covers reports whether v has seen every dot of o.
func (v Vector) Covers(o Vector) bool {
	return !slices.ContainsFunc(o, func(d Dot) bool { return d.N > v.At(d.Node) })
}

// Merge returns the maximum for each node.
func (v Vector) Merge(o Vector) Vector {
	switch {
	case v.Covers(o):
		return v
	case o.Covers(v):
		return o
	}
	out := make(Vector, 0, 16)
	for len(v) > 0 && len(o) > 0 {
		switch a, b := v[0], o[0]; {
		case a.Node < b.Node:
			out, v = append(out, a), v[1:]
		case a.Node > b.Node:
			out, o = append(out, b), o[1:]
		default:
			out, v, o = append(out, Dot{a.Node, max(a.N, b.N)}), v[1:], o[1:]
		}
	}
	return slices.Concat(out, v, o)
}

// Subtract returns the dots that seen does not cover.
func (v Vector) Subtract(seen Vector) Vector {
	return v.drop(func(d Dot) bool { return d.N <= seen.At(d.Node) })
}

func (v Vector) without(n Node) Vector { return v.drop(func(d Dot) bool { return d.Node == n }) }

func (v Vector) drop(f func(Dot) bool) Vector {
	if !slices.ContainsFunc(v, f) {
		return v
	}
	return slices.DeleteFunc(slices.Clone(v), f)
}
