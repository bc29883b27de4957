package driver

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// Projections is the part of a store.Store that tracks the readers of events. A pruned event stays
// available to ReadEvents until every projection of its type that is not retired has saved an offset
// at or beyond it.
type Projections interface {
	// RegisterProjection adds a projection, or resumes a retired one. It returns store.ErrConflict if
	// the name is registered with another type or number of workers.
	RegisterProjection(ctx context.Context, p Projection) error
	// SetProjectionMode changes the mode. It returns store.ErrConflict for an unknown projection.
	SetProjectionMode(ctx context.Context, id ProjectionID, mode ProjectionMode) error
	// RewindProjection deletes the offsets and starts a new generation, which is Resetting until
	// its first checkpoint. It returns store.ErrConflict for an unknown projection.
	RewindProjection(ctx context.Context, id ProjectionID) error
	// ListProjections returns the projections of a cluster by name.
	ListProjections(ctx context.Context, cluster string) ([]ProjectionState, error)
	// Offsets returns one Offset, in any order, for each shard that has ever had an event.
	Offsets(ctx context.Context, id ProjectionID) ([]Offset, error)
	// SaveOffsets stores a checkpoint. It returns store.ErrConflict and changes nothing if its
	// generation or ownership is not the latest.
	SaveOffsets(ctx context.Context, c Checkpoint) error
	// ReadEvents returns, for each offset in turn, the events after it in commit order. It stops
	// once it has limit events, or [PageBytes] of data, in total.
	ReadEvents(ctx context.Context, r TypeID, after []Offset, limit int) ([][]ShardEvent, error)
	// ReleaseEvents deletes up to limit pruned events that no projection needs any more, and
	// returns their number. A store may keep every pruned event for ReadEvents until then.
	ReleaseEvents(ctx context.Context, r TypeID, limit int) (int, error)
}

// A ProjectionID names a projection.
type ProjectionID struct{ Cluster, Name string }

// A Projection is a reader of all events of one entity type.
type Projection struct {
	ProjectionID
	Type    string
	Workers int
}

// A ProjectionMode is set by an operator.
type ProjectionMode string

// The modes. Their values are stored.
const (
	ProjectionRunning ProjectionMode = "running"
	ProjectionPaused  ProjectionMode = "paused"
	ProjectionRetired ProjectionMode = "retired" // paused, and no events are retained for it
)

// A ProjectionState is a projection's progress over all shards.
type ProjectionState struct {
	Projection
	Mode       ProjectionMode
	Generation int64 // counts from 1
	Resetting  bool
	Head       int64         // the sum of the shards' last positions
	Position   int64         // the sum of the offsets
	Lag        time.Duration // the age of the oldest unread event, by the database's clock
	Failure    string        // of one of the failing shards
	// MissedPruned means that KeepEvents had deleted events before the projection could get them.
	// Package projection sets it; a store leaves it false.
	MissedPruned bool `json:",omitempty"`
}

// An Offset is a projection's progress in one shard.
type Offset struct {
	Shard    string
	Position int64  // of the last event handled
	Head     int64  // of the last event written; ignored in arguments
	Failure  string // why the next event was not handled; valid text of at most [MaxKey] bytes
}

// A Checkpoint is a worker's progress in some shards, each listed once.
type Checkpoint struct {
	ProjectionID
	Generation int64
	Worker     Ownership
	Offsets    []Offset
	// Times has, by shard, the time of the event that the worker has handled at the offset's position.
	// A [Witness] should refuse the checkpoint with store.ErrConflict if that position is unwritten or has an
	// event with another time, as after a restore. A shard whose time is missing or zero is not checked.
	Times map[string]EventTime
}

// Check validates the names. Drivers call it first.
func (id ProjectionID) Check() error {
	return cmp.Or(checkName("cluster", id.Cluster, maxJournalKey), checkName("projection", id.Name, maxJournalKey))
}

// Conflict returns the store.ErrConflict of a call that matched no stored projection.
func (id ProjectionID) Conflict() error {
	return fmt.Errorf("%w: projection %q does not match the stored one", storebase.ErrConflict, id.Name)
}
