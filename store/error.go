package store

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// Errors returned by a store wrap one of these.
const (
	// ErrHeld means that another owner holds the lease; see [HeldError].
	ErrHeld = storebase.ErrHeld
	// ErrLeaseLost means that the lease expired, was released, or could not be renewed in time.
	ErrLeaseLost = storebase.ErrLeaseLost
	// ErrRunnerGone means that the runner's row was removed, or that another
	// incarnation has registered at its address.
	ErrRunnerGone = storebase.ErrRunnerGone
	// ErrOtherCluster means that the cluster of that name has another id.
	ErrOtherCluster = storebase.ErrOtherCluster
	// ErrStaleEpoch means that the shard has got a newer owner; see [driver.StaleEpochError].
	ErrStaleEpoch = storebase.ErrStaleEpoch
	// ErrConflict means that a key is not at the revision that its writer knows;
	// see [driver.ConflictError].
	ErrConflict = storebase.ErrConflict
	// ErrBadArgument means that a name, an owner or a duration is unusable.
	ErrBadArgument = storebase.ErrBadArgument
	// ErrUnknown means that the store did not answer in time, or not clearly:
	// perhaps it was done, perhaps not. It may be repeated.
	ErrUnknown = storebase.ErrUnknown
	// ErrRewound means that the database lacks something that it has acknowledged, as after a restore
	// or a failover to an asynchronous standby. The refused call had no effect.
	ErrRewound = storebase.ErrRewound
	// ErrKeyTaken refuses a write with a unique key that another entity's committed write has taken.
	ErrKeyTaken = storebase.ErrKeyTaken
	// ErrAborted refuses a write whose entity already has the result [driver.CommitKey] of its transaction, or
	// whose [driver.IndexRead] or [driver.Promise] is outdated. It also refuses one that depends on a lost revocation;
	// see [driver.Write.Revoked]. So does a waiting message, for a write with [driver.Write.EmptyInbox].
	ErrAborted = storebase.ErrAborted
	// ErrBacklog means that too many messages are waiting for the recipient.
	ErrBacklog = storebase.ErrBacklog
	// ErrNoMessage refuses a write that acknowledges a message which was already acknowledged or
	// cancelled.
	ErrNoMessage = storebase.ErrNoMessage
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
