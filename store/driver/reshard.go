package driver

import "context"

// A Cutter is a store.Store that gives an event its position in the shard that wrote it. A change of
// the shard count then divides an entity's events between shards, and projections need to know where.
type Cutter interface {
	// CutPositions returns Shard and Head for each of a type's shards that has ever had an event. From
	// then on the owner of any shard may prune those events. It is idempotent.
	CutPositions(ctx context.Context, r TypeID) ([]Offset, error)
}

// A FeedLocator is a store.Store that keeps all events of an entity under one shard's name, whichever
// shard writes them. It needs no [Cutter].
type FeedLocator interface {
	// FeedOf returns that name for an entity that this process has just written, or "" if it is
	// unknown. It does no I/O.
	FeedOf(r TypeID, entity string) string
}
