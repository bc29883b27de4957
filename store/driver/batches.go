package driver

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// rewound makes a refusal also match ErrRewound.
type rewound struct{ error }

func (e rewound) Unwrap() []error { return []error{e.error, storebase.ErrRewound} }

// A Witness is a store.Store that lets nodes notice that it has returned to an earlier state.
//
// If it has lost a batch that it acknowledged, it refuses the writer's next Commit or
// [Journal.Abandon] with store.ErrRewound, and applies no write. Otherwise that call would raise
// LastBatch and hide the loss. The writer then goes on under a new name. A driver checks with
// [Batch.Follows] in the batch's transaction, or remembers the numbers that it has acknowledged.
type Witness interface {
	// LastBatch returns at least the number of the writer's last applied batch, or 0.
	LastBatch(ctx context.Context, writer string) (int64, error)
	// EventTimes returns the time of the event at each position, as [Projections.ReadEvents] would.
	EventTimes(ctx context.Context, r TypeID, at []Offset) ([]EventTime, error)
}

// Follows checks b against the stored number of its writer's last batch. It returns store.ErrRewound
// if the store has lost the previous one.
func (b Batch) Follows(last int64) error {
	if last < b.Previous {
		return fmt.Errorf("%w: a writer's last batch is %d, not %d", storebase.ErrRewound, last, b.Previous)
	}
	return nil
}

// An EventTime tells apart the events that one position had before and after a restore. It is
// [ShardEvent.Time] in microseconds since 1970, or one of the constants.
type EventTime int64

// The values for a position without an event.
const (
	EventUnwritten EventTime = 0  // the position is beyond the shard's last one
	EventDeleted   EventTime = -1 // pruned and released
)

// An OldTransaction keeps the database from removing dead rows.
type OldTransaction struct {
	Name  string    // identifies it for an operator; empty if there is none
	Began time.Time // by the caller's clock; zero if the database does not reveal it
}

// A Vacuumed store slows down and grows while a transaction stays open.
type Vacuumed interface {
	// OldestTransaction returns the transaction that holds back the removal of dead rows the most.
	OldestTransaction(ctx context.Context) (OldTransaction, error)
}
