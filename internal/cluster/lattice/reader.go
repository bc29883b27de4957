package lattice

import (
	"errors"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// ErrMalformed is documented in package crdt.
var ErrMalformed = errors.New("crdt: malformed encoding")

// A Reader decodes states and deltas. After an error, its methods return empty values.
type Reader struct{ fields.Reader }

// NewReader returns a reader whose errors wrap [ErrMalformed].
func NewReader(data []byte) *Reader {
	return &Reader{fields.Reader{Data: data, Malformed: ErrMalformed}}
}

// ID reads what AppendID wrote.
func (r *Reader) ID() member.ID {
	return member.ID{Address: member.Address{Host: string(r.Bytes()), Port: int(r.Int())}, UID: r.Int()}
}

func (r *Reader) vector() Vector { return r.dots(false) }

// dots reads a vector. With marksVersions, it reads the form of [Counter.Append].
func (r *Reader) dots(marksVersions bool) Vector {
	v := make(Vector, r.Count(9))
	for i := range v {
		v[i].Node = Node(r.Fixed(8))
		if marksVersions && isVersion(v[i]) {
			r.Require(r.Uint() == 0, "invalid version of a count")
		}
		v[i].N = r.Uint()
		if !r.Require(v[i].N > 0 && (i == 0 || v[i-1].Node < v[i].Node), "invalid version vector") {
			return nil
		}
	}
	return v
}

func readTree[V any](r *Reader, value func() V) (t *tree[V]) {
	var previous string
	for i := range r.Count(1) {
		key := string(r.Bytes())
		if !r.Require(i == 0 || previous < key, "keys out of order") {
			return nil
		}
		t, previous = t.push(leaf(key, value())), key
	}
	return t
}

func (r *Reader) set() Set {
	seen := r.vector()
	return Set{readTree(r, func() Vector {
		dots := r.vector()
		r.Require(seen.Covers(dots), "element newer than its set")
		return dots
	}), seen}
}

// State reads a state of a valid type.
func (r *Reader) State(t Type) State {
	switch t.Shape[0] {
	case 'c':
		return Counter(r.dots(true))
	case 'p':
		return PNCounter{Counter(r.vector()), Counter(r.vector())}
	case 'g':
		return GSet{readTree(r, func() struct{} { return struct{}{} })}
	case 's':
		return r.set()
	case 'f':
		return Flag(r.Bool())
	case 'r':
		if !r.Bool() {
			return Register{}
		}
		return Register{true, r.Int(), r.ID(), string(r.Bytes())}
	case 'x':
		data := string(r.Bytes())
		if err := t.Funcs.Check(data); err != nil {
			r.Require(false, err.Error())
		}
		return Custom{data, t.Funcs}
	}
	return Map{r.set(), readTree(r, func() State { return r.State(t.inner()) }), t.Shape == "d"}
}

// Delta reads a delta for states of a valid type.
func (r *Reader) Delta(t Type) Delta {
	d := Delta{needs: r.vector(), gives: r.vector()}
	isSet, isMap := t.Shape == "s", t.Shape[0] == 'm' || t.Shape == "d"
	for range r.Count(2) {
		o := &op{kind: opKind(min(r.Uint(), 255))}
		if o.kind != opMerge {
			o.keys = r.set()
		}
		switch single := o.keys.Len() == 1; {
		case o.kind == opMerge:
			o.state = r.State(t)
		case o.kind == opAdd && isSet, o.kind == opRemove && single && (isSet || isMap):
		case o.kind == opPut && single && isMap:
			o.state = r.State(t.inner())
		case o.kind == opUpdate && t.Shape == "d":
			o.inner = readTree(r, func() Delta { return r.Delta(t.inner()) })
		default:
			r.Require(false, "invalid operation")
		}
		if r.Err != nil {
			return Delta{}
		}
		d.ops = append(d.ops, o)
	}
	return d
}
