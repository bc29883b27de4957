// Package storebase declares the few names that package store exports and store/driver needs too.
// Package store imports store/driver, so they cannot be declared in it. It has their documentation.
package storebase

import "github.com/troupe-go/troupe/actor"

// Token is store.Token, the fencing token of a lease.
type Token uint64

// Revision is store.Revision, the version of a key.
type Revision uint64

// EntityKeySize is the length of a store.EntityKey that ends in a hash.
const EntityKeySize = 512

// The errors of package store. Their texts are stored.
const (
	ErrHeld         = actor.Error("store: lease held by another")
	ErrLeaseLost    = actor.Error("store: lease lost")
	ErrRunnerGone   = actor.Error("store: runner not registered")
	ErrOtherCluster = actor.Error("store: cluster has another id")
	ErrStaleEpoch   = actor.Error("store: stale epoch")
	ErrConflict     = actor.Error("store: revision conflict")
	ErrBadArgument  = actor.Error("store: bad argument")
	ErrUnknown      = actor.Error("store: outcome unknown")
	ErrRewound      = actor.Error("store: the database has returned to an earlier state")
	ErrKeyTaken     = actor.Error("store: another entity has the unique key")
	ErrAborted      = actor.Error("store: the transaction was aborted")
	ErrBacklog      = actor.Error("store: backlog of durable messages is full")
	ErrNoMessage    = actor.Error("store: the acknowledged message is no longer pending")
)
