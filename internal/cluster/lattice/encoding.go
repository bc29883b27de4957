package lattice

import (
	"encoding/binary"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Type describes the states of one Go type.
type Type struct {
	Name string // such as "ORMap[string,GCounter]"

	// Shape has an m for each enclosing Map, then one of: c Counter, p PNCounter, g GSet, s Set,
	// f Flag, r Register, d Map with SetDeltas, x Custom.
	Shape string
	Funcs *Funcs // for x
}

// maxShape bounds the decoder's recursion.
const maxShape = 16

// Valid reports whether states of the type can be decoded and merged.
func (t Type) Valid() bool {
	last := strings.TrimLeft(t.Shape, "m")
	return len(t.Shape) <= maxShape && len(last) == 1 && (strings.Contains("cpgsfrd", last) || last == "x" && t.Funcs != nil)
}

// Zero returns the empty state.
func (t Type) Zero() State {
	switch t.Shape[0] {
	case 'c':
		return Counter(nil)
	case 'p':
		return PNCounter{}
	case 'g':
		return GSet{}
	case 's':
		return Set{}
	case 'f':
		return Flag(false)
	case 'r':
		return Register{}
	case 'x':
		return Custom{t.Funcs.Zero(), t.Funcs}
	}
	return Map{SetDeltas: t.Shape == "d"}
}

// inner returns the type of a map's values.
func (t Type) inner() Type {
	if t.Shape == "d" {
		return Type{Shape: "s"}
	}
	return Type{Shape: t.Shape[1:], Funcs: t.Funcs}
}

// AppendID appends a node's full identity.
func AppendID(b []byte, id member.ID) []byte {
	return binary.AppendVarint(binary.AppendVarint(fields.AppendBytes(b, id.Host), int64(id.Port)), id.UID)
}

func (v Vector) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	for _, d := range v {
		b = binary.AppendUvarint(binary.BigEndian.AppendUint64(b, uint64(d.Node)), d.N)
	}
	return b
}

func appendLen[V any](b []byte, t *tree[V]) []byte { return binary.AppendUvarint(b, uint64(t.len())) }

func appendTree[V any](b []byte, t *tree[V], value func(V, []byte) []byte) []byte {
	b = appendLen(b, t)
	for k, v := range t.all {
		b = value(v, fields.AppendBytes(b, k))
	}
	return b
}

// Append implements State. A zero precedes each version, so that release 0.12.0 refuses the counter instead of adding that to its sum.
func (c Counter) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c)))
	for _, d := range c {
		b = binary.BigEndian.AppendUint64(b, uint64(d.Node))
		if isVersion(d) {
			b = append(b, 0)
		}
		b = binary.AppendUvarint(b, d.N)
	}
	return b
}

// Append implements State. Release 0.12.0 reads the right sum, because the versions in the two vectors cancel out.
func (c PNCounter) Append(b []byte) []byte { return Vector(c.Down).append(Vector(c.Up).append(b)) }

// Append implements State.
func (s GSet) Append(b []byte) []byte {
	return appendTree(b, s.elements, func(_ struct{}, b []byte) []byte { return b })
}

// Append implements State.
func (s Set) Append(b []byte) []byte { return appendTree(s.Seen.append(b), s.elements, Vector.append) }

// Append implements State.
func (m Map) Append(b []byte) []byte { return appendTree(m.keys.Append(b), m.values, State.Append) }

// Append implements State.
func (c Custom) Append(b []byte) []byte { return fields.AppendBytes(b, c.Data) }

// Append implements State.
func (f Flag) Append(b []byte) []byte { return fields.AppendBool(b, bool(f)) }

// Append implements State.
func (r Register) Append(b []byte) []byte {
	if b = Flag(r.Written).Append(b); !r.Written {
		return b
	}
	return fields.AppendBytes(AppendID(binary.AppendVarint(b, r.Time), r.By), r.Data)
}

// Append appends the encoding of d.
func (d Delta) Append(b []byte) []byte {
	b = binary.AppendUvarint(d.gives.append(d.needs.append(b)), uint64(d.Len()))
	for _, o := range d.ops {
		if b = append(b, byte(o.kind)); o.kind != opMerge {
			b = o.keys.Append(b)
		}
		if o.state != nil {
			b = o.state.Append(b)
		}
		if o.kind == opUpdate {
			b = appendTree(b, o.inner, Delta.Append)
		}
	}
	return b
}
