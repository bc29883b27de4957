package persist

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/wire"
)

// A stateCheck detects that a handler changes event-sourced state other than through Emit. It
// encodes the state several times for each command, so only tests use it.
type stateCheck[S any] struct {
	codec   *wire.Value[S] // nil if the state cannot be encoded
	last    []byte
	changed bool
}

// newStateCheck returns nil, which checks nothing, unless the node has Roundtrip set.
func newStateCheck[S any](n Node, m *model[S], state *S) *stateCheck[S] {
	if m.Apply == nil {
		return nil
	}
	if test, ok := n.(interface{ Roundtrip() bool }); !ok || !test.Roundtrip() {
		return nil
	}
	c := &stateCheck[S]{codec: m.state}
	if c.codec == nil {
		c.codec, _ = wire.NewValue[S]("state", nil)
	}
	c.accept(state)
	return c
}

func (c *stateCheck[S]) encode(state *S) []byte {
	if c.codec == nil {
		return fmt.Appendf(nil, "%#v", *state)
	}
	data, _ := c.codec.Append(nil, state) // becoming unencodable is a change too
	return data
}

// accept records a state that Apply has produced.
func (c *stateCheck[S]) accept(state *S) {
	if c != nil {
		c.last = c.encode(state)
	}
}

// verify returns an error if the state is not the accepted one, or was not at an earlier call.
func (c *stateCheck[S]) verify(state *S) error {
	if c == nil {
		return nil
	}
	if c.changed = c.changed || !c.same(c.last, c.encode(state)); c.changed {
		return fmt.Errorf("%w: a restart would lose that change to %T; make it in Apply", ErrUnjournaled, *state)
	}
	return nil
}

// same allows for a codec that is not deterministic.
func (c *stateCheck[S]) same(a, b []byte) bool {
	if c.codec == nil || bytes.Equal(a, b) {
		return bytes.Equal(a, b)
	}
	x, _, errA := c.codec.Decode(a)
	y, _, errB := c.codec.Decode(b)
	return errA == nil && errB == nil && reflect.DeepEqual(x, y)
}
