package projection

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A LiveSource is a Source that reports an entity's commits. *entity.Client implements it.
type LiveSource interface {
	Source
	Heads(ctx context.Context, id string, after int64) iter.Seq2[persist.Head, error]
}

// Deleted is the Value of the event that stands for an entity's deletion.
type Deleted = persist.Deleted

const followRetry = 250 * time.Millisecond

// Follow is [Events] that does not end after the last stored event: it yields each later one, once
// and in order, until ctx ends. It continues over moves, crashes and database outages. To resume on
// any node, pass the last Seq. It makes no query while the entity does not change.
//
// A reader that has seen all events gets the entity's deletion as an event whose Value is [Deleted].
// One that has not gets [ErrGap]. An error is always the last value.
func Follow[S LiveSource](ctx context.Context, of Target[S], id string, after int64) iter.Seq2[Event, error] {
	source, _ := sourceOf(ctx, of).(LiveSource) // nil if the type is not joined
	return follow(ctx, source, id, after)
}

//go:noinline
func follow(ctx context.Context, source LiveSource, id string, after int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		feed, err := joinedFeed(source)
		if err != nil {
			yield(Event{}, err)
			return
		}
		f := follower{feed, id, after, yield}
		for f.follow(ctx, source) {
			wake.Sleep(ctx, followRetry)
		}
	}
}

type follower struct {
	feed  *persist.Feed
	id    string
	after int64
	yield func(Event, error) bool
}

// follow returns true if the store has failed and should be tried again.
func (f *follower) follow(ctx context.Context, source LiveSource) (retry bool) {
	key := store.EntityKey(f.id)
	for head, err := range source.Heads(ctx, f.id, f.after) {
		switch {
		case err != nil:
			return f.end(err)
		case head.Seq <= f.after:
			continue
		case head.Deleted && (f.after == 0 || f.after == head.Seq-1):
			if !f.emit(Event{Entity: key, Seq: head.Seq, Value: Deleted{}}) {
				return false
			}
			continue
		}
		for record, err := range f.feed.Records(ctx, f.id, f.after) {
			if err != nil {
				return !errors.Is(err, ErrGap) && !driver.Refused(err) || f.end(err)
			}
			e, err := decode(f.feed, driver.ShardEvent{Record: record, Entity: key})
			if err != nil {
				return codecwait.Is(err) || f.end(err)
			} else if !f.emit(e) {
				return false
			}
		}
	}
	return false
}

func (f *follower) emit(e Event) (more bool) {
	f.after = e.Seq
	return f.yield(e, nil)
}

func (f *follower) end(err error) (retry bool) {
	f.yield(Event{}, err)
	return false
}
