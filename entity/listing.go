package entity

import (
	"context"
	"fmt"
	"iter"
)

// IDs yields the IDs of a durable type's entities that are stored and not deleted, without activating
// them. It starts after the given ID, or at the first if that is empty. Ordinary IDs sort by bytes;
// see store.EntityKey for others. An entity that exists throughout the loop is yielded once.
//
// It reads a page at a time, and holds no connection in between. An error is the last value.
func (c *Client[S]) IDs(ctx context.Context, after string) iter.Seq2[string, error] {
	return (*client)(c).ids(ctx, "", after)
}

// IDs returns a source for workflow.Sweep: [Client.IDs] for the IDs with a prefix. Its cost does not
// depend on the number of other entities. It needs a context for which [Type.From] works.
func (t *Type[S]) IDs(prefix string) func(ctx context.Context, after string) iter.Seq2[string, error] {
	return (*definition)(t).ids(prefix)
}

//go:noinline
func (t *definition) ids(prefix string) func(context.Context, string) iter.Seq2[string, error] {
	return func(ctx context.Context, after string) iter.Seq2[string, error] {
		return t.from(ctx).ids(ctx, prefix, after)
	}
}

func (c *client) ids(ctx context.Context, prefix, after string) iter.Seq2[string, error] {
	if c != nil && c.journal != nil {
		return c.journal.IDs(ctx, prefix, after)
	}
	return func(yield func(string, error) bool) {
		if c == nil {
			yield("", ErrNotJoined)
		} else {
			yield("", fmt.Errorf("list %s: %w", c.of.name, ErrNotDurable))
		}
	}
}

// Changes makes each new state and each deletion of a [Stored] type an event for package projection.
// Its Value is an S or projection.Deleted. An entity keeps at least its last 20 states, or as many as
// [KeepEvents] says; projections miss none. For an [EventSourced] type it adds only the deletions.
func Changes() Option { return func(o *settings) { o.Changes = true } }

// Purge removes all rows of a deleted entity after an hour, once its stored replies have expired.
// The first change of a new entity then gets a Seq above that of every purged one, instead of 1.
func Purge() Option { return func(o *settings) { o.Purge = true } }

// watched returns the entity's position for a watcher with a cursor. A purge forgets which IDs were
// deleted, but a watcher with a cursor above 0 has seen this one stored.
func (e *incarnation) watched(after int64) (now change) {
	now.Seq, now.Deleted = e.entity.Seq()
	switch floor := e.entity.Floor(); {
	case now.Seq == 0 && 0 < after && after <= floor:
		now.Seq, now.Deleted = floor, floor
	case after == 0 && !now.deleted(): // the watcher has seen no state that a deletion could have ended
		now.Deleted = 0
	}
	return now
}
