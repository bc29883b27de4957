package projection

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Source is an event-sourced type, or one with entity.Changes, on a node: an *entity.Client or a
// *persist.Journal.
type Source interface{ Feed() *persist.Feed }

// A Target says whose events [Events] and [Follow] read. It is usually their declaration, an
// *entity.Type, whose node is taken from the context as for a call; see entity.Target. An
// *entity.Client and a *persist.Journal are Targets that work with every context.
type Target[S Source] interface {
	From(context.Context) S
}

// sourceOf returns the target's source on the node of ctx, or nil if the type is not joined there.
func sourceOf[S Source](ctx context.Context, of Target[S]) Source {
	if of == nil {
		return nil
	}
	var missing S
	if source := Source(of.From(ctx)); source != Source(missing) {
		return source
	}
	return nil
}

// joinedFeed is feedOf for a result of sourceOf.
func joinedFeed(s Source) (*persist.Feed, error) {
	if s == nil {
		return nil, fmt.Errorf("read events: %w: pass the type to entity.Join, and use a context that carries the node", entity.ErrNotJoined)
	}
	return feedOf(s)
}

// An Event is a committed event. Entity and Seq identify it.
type Event struct {
	Entity string // the ID as stored: always valid text; see [store.EntityKey]
	Seq    int64
	Name   string    // under which it is stored
	Value  any       // decoded and upcast
	Time   time.Time // of its commit, by the database's clock; zero from [Events]
}

func feedOf(s Source) (*persist.Feed, error) {
	if s == nil || s.Feed() == nil {
		return nil, ErrNoEvents
	}
	return s.Feed(), nil
}

func decode(feed *persist.Feed, e driver.ShardEvent) (Event, error) {
	value, err := feed.Decode(e.Record)
	if err != nil {
		return Event{}, fmt.Errorf("decode event %d of %.80q: %w", e.Seq, e.Entity, err)
	}
	return Event{e.Entity, e.Seq, e.Name, value, e.Time}, nil
}

// Events returns the stored events of one entity after a sequence number, without activating it.
// It ends after the last one or the first error.
//
// after is 0, to start at the oldest stored event, or the Seq of an event that was read before.
// From there Events never skips one: if the next event was pruned or the entity was deleted, before
// or during the read, it ends with [ErrGap].
func Events[S Source](ctx context.Context, of Target[S], id string, after int64) iter.Seq2[Event, error] {
	return events(ctx, sourceOf(ctx, of), id, after)
}

//go:noinline
func events(ctx context.Context, source Source, id string, after int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		feed, err := joinedFeed(source)
		if err != nil {
			yield(Event{}, err)
			return
		}
		key := store.EntityKey(id)
		for record, err := range feed.Records(ctx, id, after) {
			var e Event
			if err == nil {
				e, err = decode(feed, driver.ShardEvent{Record: record, Entity: key})
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}
