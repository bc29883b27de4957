package optional

import (
	"context"

	"github.com/troupe-go/troupe/store/driver"
)

// DeferredFeeds is the part of a store that can publish events to projections after Commit has returned. It does so only
// for a type with a subscriber, so a program that calls the store directly can read each commit at once.
type DeferredFeeds interface {
	// Subscribe adds a node's subscriber for a type.
	Subscribe(r driver.TypeID, s FeedSubscriber)
	// Holds reports whether this process has yet to publish events of an entity, and will then call Published.
	Holds(r driver.TypeID, entity string) bool
	// Flush publishes the events of all commits of a type that have returned, in any process.
	Flush(ctx context.Context, r driver.TypeID) error
}

// A FeedSubscriber connects a node to [DeferredFeeds]. Its functions must not block.
type FeedSubscriber struct {
	Lifetime  context.Context
	Published func(feed string)
	Failed    func(feed string, commits int, cause error) // their events are left to a later scan
}

// A FeedDeferrer gives DeferredFeeds to the store that embeds it, without an exported method.
type FeedDeferrer struct{ feeds DeferredFeeds }

// NewFeedDeferrer returns the value to embed.
func NewFeedDeferrer(feeds DeferredFeeds) FeedDeferrer { return FeedDeferrer{feeds} }

func (d FeedDeferrer) deferredFeeds() DeferredFeeds { return d.feeds }
