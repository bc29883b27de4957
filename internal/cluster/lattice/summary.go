package lattice

import (
	"bytes"
	"encoding/binary"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

// A Summary describes a state: equal states have equal summaries. Both fields are sums over the parts of the state's
// encoding, so they can follow a change without reading the parts that it has left alone. The zero Summary is that of nil.
type Summary struct {
	Digest uint64
	Size   int // of the encoding
}

// After returns the summary of next, given that s is that of old. Either state may be nil. Its cost follows the
// entries that the two states do not share.
func (s Summary) After(old, next State) Summary {
	c := summaryChange{Summary: s}
	c.state(0, old, next)
	return c.Summary
}

// A summaryChange replaces the parts of one state by those of another in a summary.
type summaryChange struct {
	Summary
	old, next []byte // scratch space
}

// A place is a hash of the path to a part. It keeps equal parts of different entries apart.
type place uint64

// The steps of a path.
const (
	toElements = iota
	toKeys
	toEntries
	toValue // followed by its key
)

func (p place) then(step byte, key string) place {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 64), uint64(p))
	return place(Hash(append(append(b, step), key...)))
}

func (c *summaryChange) state(at place, old, next State) {
	either := old
	if either == nil {
		either = next
	}
	switch either.(type) {
	case nil:
	case GSet:
		c.growOnlySet(at, as[GSet](old), as[GSet](next))
	case Set:
		c.set(at, as[Set](old), as[Set](next))
	case Map:
		c.entries(at, as[Map](old), as[Map](next))
	default:
		replacePart(c, at, as[State](old), as[State](next), State.Append)
	}
}

// as returns nil for nil.
func as[S State](s State) *S {
	if typed, ok := s.(S); ok {
		return &typed
	}
	return nil
}

// partOf returns a part of a state that may be nil.
func partOf[S, P any](s *S, part func(*S) P) (p P) {
	if s != nil {
		p = part(s)
	}
	return p
}

func (c *summaryChange) growOnlySet(at place, old, next *GSet) {
	replacePart(c, at, old, next, func(s GSet, b []byte) []byte { return appendLen(b, s.elements) })
	elements, inside := func(s *GSet) *tree[struct{}] { return s.elements }, at.then(toElements, "")
	partOf(old, elements).compare(partOf(next, elements), func(key string, a, b *struct{}) {
		replacePart(c, inside, a, b, func(_ struct{}, b []byte) []byte { return fields.AppendBytes(b, key) })
	})
}

func (c *summaryChange) set(at place, old, next *Set) {
	replacePart(c, at, old, next, func(s Set, b []byte) []byte { return appendLen(s.Seen.append(b), s.elements) })
	elements, inside := func(s *Set) *tree[Vector] { return s.elements }, at.then(toElements, "")
	partOf(old, elements).compare(partOf(next, elements), func(key string, a, b *Vector) {
		replacePart(c, inside, a, b, func(dots Vector, b []byte) []byte { return dots.append(fields.AppendBytes(b, key)) })
	})
}

func (c *summaryChange) entries(at place, old, next *Map) {
	keys, values := func(m *Map) *Set { return &m.keys }, func(m *Map) *tree[State] { return m.values }
	c.set(at.then(toKeys, ""), partOf(old, keys), partOf(next, keys))
	replacePart(c, at, old, next, func(m Map, b []byte) []byte { return appendLen(b, m.values) })
	inside, value := at.then(toEntries, ""), func(s *State) State { return *s }
	partOf(old, values).compare(partOf(next, values), func(key string, a, b *State) {
		replacePart(c, inside, a, b, func(_ State, b []byte) []byte { return fields.AppendBytes(b, key) })
		c.state(at.then(toValue, key), partOf(a, value), partOf(b, value))
	})
}

// replacePart takes one part out of the summary, and puts another in. A part that is absent is nil.
func replacePart[P any](c *summaryChange, at place, old, next *P, appendPart func(P, []byte) []byte) {
	const placeSize = 8
	c.old, c.next = c.old[:0], c.next[:0]
	if old != nil {
		c.old = appendPart(*old, binary.BigEndian.AppendUint64(c.old, uint64(at)))
	}
	if next != nil {
		c.next = appendPart(*next, binary.BigEndian.AppendUint64(c.next, uint64(at)))
	}
	if bytes.Equal(c.old, c.next) {
		return
	}
	if old != nil {
		c.Digest, c.Size = c.Digest-Hash(c.old), c.Size-(len(c.old)-placeSize)
	}
	if next != nil {
		c.Digest, c.Size = c.Digest+Hash(c.next), c.Size+len(c.next)-placeSize
	}
}
