// Package statecheck detects that code changes a state which it should only read. It encodes the
// state for every comparison, so only tests enable it.
package statecheck

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
)

// Enabled reports whether a node has Roundtrip set.
func Enabled(node any) bool {
	test, ok := node.(interface{ Roundtrip() bool })
	return ok && test.Roundtrip()
}

// A Check compares a state with an accepted one. It takes states as pointers. A nil Check finds no
// change.
type Check struct {
	typ     erased.Type
	codec   *erased.Codec // nil if the state cannot be encoded
	last    []byte
	known   bool // last is; the codec may have been unavailable
	changed bool
}

// Exempt, embedded in one of Troupe's own state types, turns the check off.
type Exempt struct{}

func (Exempt) exempt() {}

// New accepts the current state. codec may be nil.
func New(typ erased.Type, codec *erased.Codec, state any) *Check {
	if _, ok := state.(interface{ exempt() }); ok {
		return nil
	}
	c := &Check{typ: typ, codec: codec}
	if c.codec == nil {
		c.codec, _ = typ.NewCodec("state", nil)
	}
	c.Accept(state)
	return c
}

// encode reports false if the codec is unavailable.
func (c *Check) encode(state any) (_ []byte, ok bool) {
	if c.codec == nil {
		return fmt.Appendf(nil, "%#v", erased.Elem(state)), true
	}
	data, err := c.codec.Append(nil, state) // becoming unencodable is a change too
	return data, !codecwait.Is(err)
}

// Accept records a state that was changed in a permitted way.
func (c *Check) Accept(state any) {
	if c != nil {
		c.last, c.known = c.encode(state)
	}
}

// Changed reports whether the state is not the accepted one, or was not at an earlier call. It finds no change
// while the codec is unavailable.
func (c *Check) Changed(state any) bool {
	if c == nil {
		return false
	}
	current, known := c.encode(state)
	c.changed = c.changed || known && c.known && !c.same(c.last, current)
	return c.changed
}

// same allows for a codec that is not deterministic.
func (c *Check) same(a, b []byte) bool {
	if c.codec == nil || bytes.Equal(a, b) {
		return bytes.Equal(a, b)
	}
	same, err := equal(c.typ, c.codec, a, b)
	incomparable := err == nil && !same && !Equal(c.typ, c.codec, a, a) // as with a NaN
	return same || incomparable || codecwait.Is(err)
}

// Equal reports whether two encodings decode to the same value.
func Equal(typ erased.Type, codec *erased.Codec, a, b []byte) bool {
	same, _ := equal(typ, codec, a, b)
	return same
}

func equal(typ erased.Type, codec *erased.Codec, a, b []byte) (bool, error) {
	x, y := typ.New(), typ.New()
	_, errA := codec.Decode(a, x)
	_, errB := codec.Decode(b, y)
	err := errors.Join(errA, errB)
	return err == nil && reflect.DeepEqual(x, y), err
}
