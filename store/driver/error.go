package driver

import (
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// A StaleEpochError means that the shard has a newer owner. The caller must stop serving the shard
// at once. It wraps store.ErrStaleEpoch.
type StaleEpochError struct {
	Shard   Shard
	Epoch   Epoch // the refused epoch
	Highest Epoch // of the shard
}

func (e *StaleEpochError) Error() string {
	return fmt.Sprintf("%v: shard %v is owned under epoch %v now, not %v: the owner of then must stop", storebase.ErrStaleEpoch, e.Shard, e.Highest, e.Epoch)
}

// Unwrap returns ErrStaleEpoch.
func (e *StaleEpochError) Unwrap() error { return storebase.ErrStaleEpoch }

// A ConflictError means that a key is not at the expected revision. It wraps store.ErrConflict.
type ConflictError struct {
	Shard  Shard
	Key    string
	At     storebase.Revision // the expected revision
	Found  storebase.Revision // the actual revision
	Exists bool               // whether there is such a key
}

func (e *ConflictError) Error() string {
	what := "is"
	if !e.Exists {
		what = "is not there,"
	}
	return fmt.Sprintf("%v: key %.40q of shard %v %s at revision %d, not %d: read it again", storebase.ErrConflict, e.Key, e.Shard, what, e.Found, e.At)
}

// Unwrap returns ErrConflict.
func (e *ConflictError) Unwrap() error { return storebase.ErrConflict }

// NoRingLease is the store.ErrLeaseLost of a runner that has no ring lease with that token.
func NoRingLease(r TypeID, runner string, token storebase.Token) error {
	return fmt.Errorf("%w: the store has no ring lease of %s in %v with token %d", storebase.ErrLeaseLost, runner, r, token)
}

// Refused reports whether err means that the call certainly had no effect.
func Refused(err error) bool {
	refusals := []error{storebase.ErrHeld, storebase.ErrLeaseLost, storebase.ErrRunnerGone, storebase.ErrOtherCluster, storebase.ErrStaleEpoch, storebase.ErrConflict, storebase.ErrBadArgument, storebase.ErrBacklog, storebase.ErrNoMessage, storebase.ErrRewound, storebase.ErrKeyTaken, storebase.ErrAborted}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}
