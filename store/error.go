package store

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// Errors returned by a store wrap one of these.
const (
	// ErrHeld means that another owner holds the lease; see [HeldError].
	ErrHeld = actor.Error("store: lease held by another")
	// ErrLeaseLost means that the lease expired, was released, or could not be renewed in time.
	ErrLeaseLost = actor.Error("store: lease lost")
	// ErrRunnerGone means that the runner's row was removed, or that another
	// incarnation has registered at its address.
	ErrRunnerGone = actor.Error("store: runner not registered")
	// ErrOtherCluster means that the cluster of that name has another id.
	ErrOtherCluster = actor.Error("store: cluster has another id")
	// ErrStaleEpoch means that the shard has got a newer owner; see [StaleEpochError].
	ErrStaleEpoch = actor.Error("store: stale epoch")
	// ErrConflict means that a key is not at the revision that its writer knows;
	// see [ConflictError].
	ErrConflict = actor.Error("store: revision conflict")
	// ErrBadArgument means that a name, an owner or a duration is unusable.
	ErrBadArgument = actor.Error("store: bad argument")
	// ErrUnknown means that the store did not answer in time, or not clearly:
	// perhaps it was done, perhaps not. It may be repeated.
	ErrUnknown = actor.Error("store: outcome unknown")
)

// A HeldError names the holder of a requested lease. It wraps [ErrHeld].
type HeldError struct {
	Name string        // of the lease
	By   string        // the holder
	For  time.Duration // how long at least, unless it is released
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("%v: %q is held by %s for %v unless renewed or released", ErrHeld, e.Name, e.By, e.For)
}

// Unwrap returns ErrHeld.
func (e *HeldError) Unwrap() error { return ErrHeld }

// A StaleEpochError means that the shard has a newer owner. The caller must stop serving the shard
// at once. It wraps [ErrStaleEpoch].
type StaleEpochError struct {
	Shard   Shard
	Epoch   Epoch // the refused epoch
	Highest Epoch // of the shard
}

func (e *StaleEpochError) Error() string {
	return fmt.Sprintf("%v: shard %v is owned under epoch %v now, not %v: the owner of then must stop", ErrStaleEpoch, e.Shard, e.Highest, e.Epoch)
}

// Unwrap returns ErrStaleEpoch.
func (e *StaleEpochError) Unwrap() error { return ErrStaleEpoch }

// A ConflictError means that a key is not at the expected revision. It wraps [ErrConflict].
type ConflictError struct {
	Shard  Shard
	Key    string
	At     Revision // the expected revision
	Found  Revision // the actual revision
	Exists bool     // whether there is such a key
}

func (e *ConflictError) Error() string {
	what := "is"
	if !e.Exists {
		what = "is not there,"
	}
	return fmt.Sprintf("%v: key %.40q of shard %v %s at revision %d, not %d: read it again", ErrConflict, e.Key, e.Shard, what, e.Found, e.At)
}

// Unwrap returns ErrConflict.
func (e *ConflictError) Unwrap() error { return ErrConflict }

// NoSeat is the [ErrLeaseLost] of a runner that has no ring lease with that token.
func NoSeat(r Ring, runner string, token Token) error {
	return fmt.Errorf("%w: the store has no ring lease of %s in %v with token %d", ErrLeaseLost, runner, r, token)
}

// Refused reports whether err means that the call certainly had no effect.
func Refused(err error) bool {
	refusals := []error{ErrHeld, ErrLeaseLost, ErrRunnerGone, ErrOtherCluster, ErrStaleEpoch, ErrConflict, ErrBadArgument, ErrBacklog, ErrNoMessage, ErrRewound, ErrKeyTaken, ErrAborted}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}
