package store

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/storage/storebase"
	"github.com/troupe-go/troupe/store/driver"
)

// A Store is one database that the nodes of a cluster share. Applications open one and pass it to a
// node. Package driver specifies its methods, which may change in any release.
type Store interface {
	Leases
	driver.Bootstrapper
	driver.Runners
	driver.State
	driver.Locks
	driver.Journal
	driver.Inbox
	driver.Indexer
	driver.Projections
	// Close ends what the driver has open and waits for it. It releases nothing: rows and leases
	// expire on their own.
	Close() error
}

// A Token numbers the times that a lease was acquired. It grows with each new
// holder of a name, across release and expiry, and is never reset: what was
// written under a lower token came from an earlier holder.
type Token = storebase.Token

// A Revision is the version of a key. Every write and deletion increases it. All missing keys of a
// shard share one, which is 0 until a key is deleted.
type Revision = storebase.Revision

// A LeaseState is the state of a lease.
type LeaseState struct {
	// Owner is the holder, or empty.
	Owner string
	// Token is that of the holder, else that of the last one; 0 if there never was one.
	Token Token
	// Left is the remaining time by the database's clock, or 0 if the lease is free.
	Left time.Duration
}

// Leases are named locks that expire. Applications use [Lease]. Owners must be unique among all
// processes and attempts that compete for a name.
type Leases interface {
	// Acquire grants a free or expired lease for ttl, with a higher token than any before. If the
	// owner already holds it, it is not extended. If another owner does, the error is a
	// [*HeldError].
	Acquire(ctx context.Context, name, owner string, ttl time.Duration) (LeaseState, error)

	// Renew extends the lease to ttl from now. It returns [ErrLeaseLost] if the token is wrong or
	// the lease has expired.
	Renew(ctx context.Context, name, owner string, token Token, ttl time.Duration) (LeaseState, error)

	// Release frees the lease if the owner holds it with that token. If not,
	// there is nothing to do, and that is no error.
	Release(ctx context.Context, name, owner string, token Token) error

	// Holder returns the lease's state. It must not read from a lagging replica.
	Holder(ctx context.Context, name string) (LeaseState, error)
}
