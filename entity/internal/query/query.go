// Package query has the reads of a client that are no single call: it lists IDs, reads stored
// states, queries indexes, and follows the changes of an entity. Only the last of these activates
// an entity.
//
// Each function takes a client that may be nil, unless it says otherwise. The package has no state.
package query

import (
	"context"
	"fmt"
	"iter"
	"reflect"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
)

// IDs yields the IDs with a prefix of a durable type's stored entities, beginning after the given
// one.
func IDs(ctx context.Context, c *send.Client, prefix, after string) iter.Seq2[string, error] {
	if c != nil && c.Journal != nil {
		return c.Journal.IDs(ctx, prefix, after)
	}
	return func(yield func(string, error) bool) {
		if c == nil {
			yield("", callerr.ErrNotJoined)
		} else {
			yield("", fmt.Errorf("list %s: %w", c.Type.Name, callerr.ErrNotDurable))
		}
	}
}

// Peek returns a pointer to an entity's stored state. If there is none, it is a nil pointer of the
// state's type. c must be the client of a durable type.
func Peek(ctx context.Context, c *send.Client, id string) (state any, seq int64, err error) {
	state, seq, err = c.Journal.Peek(ctx, id)
	if state == nil {
		return reflect.Zero(reflect.PointerTo(c.Type.State.Type)).Interface(), seq, err
	}
	return state, seq, err
}

// StateAt sets what into points to to the state that an event-sourced entity had at a sequence
// number.
func StateAt(ctx context.Context, c *send.Client, id string, seq int64, into any) error {
	r, err := RepairerOf(c)
	if err != nil {
		return err
	}
	if seq < 1 {
		return fmt.Errorf("%w: sequence numbers begin at 1", store.ErrBadArgument)
	}
	state, _, err := r.PeekAt(ctx, id, seq)
	if err == nil {
		reflect.ValueOf(into).Elem().Set(reflect.ValueOf(state).Elem())
	}
	return err
}

// RepairerOf returns what reads and replaces the stored states of a client's type, or why there is
// none.
func RepairerOf(c *send.Client) (console.Repairer, error) {
	switch {
	case c == nil:
		return nil, callerr.ErrNotJoined
	case c.Repairer == nil:
		return nil, fmt.Errorf("%w: %s", callerr.ErrNotDurable, c.Type.Name)
	}
	return c.Repairer, nil
}
