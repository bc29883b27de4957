package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/actor"
)

// ErrAborted refuses a write whose entity already has the result [CommitKey] of its transaction, or whose [IndexRead] is outdated.
const ErrAborted = actor.Error("store: the transaction was aborted")

// A Transactor is a [Journal] that can commit the writes of several entities atomically.
type Transactor interface {
	Journal
	// CommitAll is Commit for writes of any types and shards of one cluster, which other nodes own and write too.
	// The writes of one [Write.Transaction] take effect together or not at all. Each is checked as in Commit, even
	// if it changes nothing. A unique key may pass from one to another. After [Refusals], the transactions without
	// a refused write can be sent in a new batch.
	//
	// Each write has the result [CommitKey] of its transaction, and is refused with [ErrAborted] if that exists.
	// A batch is never repeated, and after [ErrUnknown] its writer is not used again. Instead, the owner of any of
	// the entities can Commit that result with other data. Once that call has succeeded or was refused, the
	// transaction is either applied or never will be, and Results and Load show which.
	//
	// A [Witness] counts the batch in LastBatch, and checks [Batch.Previous].
	CommitAll(ctx context.Context, b Batch) error
}

// CommitKey returns the key of the [Result] that marks the end of a transaction in each of its entities.
func CommitKey(transaction string) string { return "commit:" + transaction }

// Ring returns the entity type of w.
func (w *Write) Ring() Ring { return ringOf(w.Tenure.Shard) }

// CheckAll is [Batch.Check] for [Transactor.CommitAll].
func (b Batch) CheckAll() error {
	for _, r := range b.Reads {
		if err := checkRange("write of a read", int64(r.Write), 0, int64(len(b.Writes)-1)); err != nil {
			return err
		}
		if err := r.Range.Check(Ring{Cluster: b.Ring().Cluster, Type: r.Type}); err != nil {
			return Refusals{r.Write: err}
		}
	}
	return b.check(func(w *Write) error {
		key := CommitKey(w.Transaction)
		marked := slices.ContainsFunc(w.Results, func(r Result) bool { return r.Key == key })
		if !marked || w.Tenure.Shard.Cluster != b.Ring().Cluster || w.NewAt != 0 {
			return fmt.Errorf("%w: entity %.80q lacks its commit key, has NewAt or is of another cluster", ErrBadArgument, w.Entity)
		}
		return nil
	})
}
