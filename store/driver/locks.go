package driver

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// A TypeID names one entity type of a cluster. Its shards are those of [State] with the same names, and
// are what the runners of a ring divide among themselves.
type TypeID struct {
	Cluster string // the name that the nodes have in common
	Type    string // of the entities
}

// String returns cluster/type.
func (r TypeID) String() string { return r.Cluster + "/" + r.Type }

// Shard names one shard of the type.
func (r TypeID) Shard(id string) Shard { return Shard{Cluster: r.Cluster, Type: r.Type, ID: id} }

// A RingLease describes a runner's ring lease.
type RingLease struct {
	Runner string // unique to a process, as host:port and incarnation are
	// Metadata is opaque metadata for the other runners, such as a weight, of at most [MaxMetadata] bytes.
	Metadata []byte
}

// A LiveRingLease is a live ring lease.
type LiveRingLease struct {
	RingLease
	Token storebase.Token
	// Left is how long the ring lease lasts unless it is renewed, by the database's clock at some
	// moment after the question was sent.
	Left time.Duration
}

// A Lock is the right of one runner to serve one shard, as long as its ring lease lasts.
type Lock struct {
	Shard  string
	Runner string
	Token  storebase.Token // of the runner's ring lease
	Epoch  Epoch           // of the runner's ownership of the shard
}

// How much one call may be about.
const (
	MaxMetadata = 4 << 10 // bytes of RingLease.Metadata
	MaxLocks    = 10_000  // shards of one call
)

// Locks are exclusive rights to shards, tied to one [RingLease] per runner. One renewal
// keeps all of a runner's locks, and they expire together.
//
// A lock's epoch is higher than any that the shard has had or that was claimed. Its holder must
// still claim the shard before reading; see [State]. Calls on one ring are serialized.
type Locks interface {
	// AcquireRingLease acquires a ring lease for ttl, with a token higher than any before. A runner with a live
	// lease keeps its token and locks, and the lease is extended. Acquiring a lease in a ring that
	// has no live leases increases the ring's term.
	AcquireRingLease(ctx context.Context, r TypeID, s RingLease, ttl time.Duration) (storebase.Token, error)

	// RenewRingLease renews a ring lease for ttl and updates its metadata. It returns store.ErrLeaseLost if the
	// token is wrong or the lease has expired.
	RenewRingLease(ctx context.Context, r TypeID, s RingLease, token storebase.Token, ttl time.Duration) error

	// ReleaseRingLease releases a ring lease and its locks. It does nothing if the runner does not hold the
	// token.
	ReleaseRingLease(ctx context.Context, r TypeID, runner string, token storebase.Token) error

	// LockShards locks those of the shards that are free or whose holder's lease has ended. It returns
	// the requested locks that the runner then holds, sorted by shard. One that it already held
	// keeps its epoch, unless a higher one has been claimed. It returns store.ErrLeaseLost unless the
	// runner holds the token.
	LockShards(ctx context.Context, r TypeID, runner string, token storebase.Token, shards []string) ([]Lock, error)

	// UnlockShards unlocks the locks that the runner still holds with the same epoch, and ignores the
	// others. After an unknown outcome, repeat UnlockShards before taking the same shards again, or the
	// first call may free the new lock.
	UnlockShards(ctx context.Context, r TypeID, runner string, token storebase.Token, locks []Lock) error

	// Table reads all ring leases that have not expired, by runner, and their locks, by shard, as
	// they were at one moment, and never from a lagging replica.
	Table(ctx context.Context, r TypeID) ([]LiveRingLease, []Lock, error)

	// RaiseTerm returns a new term that is at least the given one, and above all that the ring or
	// its shards have had. It is not idempotent.
	RaiseTerm(ctx context.Context, r TypeID, atLeast uint64) (uint64, error)
}

// A LockRecord is the stored lock of a shard, and defines the locking rules.
type LockRecord struct {
	Holder storebase.Token // of the ring lease that has or had the lock; 0 for none
	Epoch  Epoch           // of the last lock
}

// Lock returns the record after a lock request, and whether the lock is new: because the holder's
// lease has ended, or the requester's own lock is not above the shard's [Fence].
func (l LockRecord) Lock(token storebase.Token, lasts bool, term uint64, claimed Epoch) (LockRecord, bool) {
	outdone := l.Holder == token && claimed.Compare(l.Epoch) > 0
	if lasts && !outdone {
		return l, false
	}
	return LockRecord{Holder: token, Epoch: Epoch{
		Term: max(term, l.Epoch.Term, claimed.Term),
		N:    max(l.Epoch.N, claimed.N) + 1,
	}}, true
}

// LiveTable builds the result of [Locks.Table] from raw rows.
func LiveTable(leases []LiveRingLease, locks []Lock) ([]LiveRingLease, []Lock) {
	leases = slices.DeleteFunc(leases, func(s LiveRingLease) bool { return s.Left <= 0 })
	sorting.Func(leases, func(a, b LiveRingLease) int { return strings.Compare(a.Runner, b.Runner) })
	runners := make(map[storebase.Token]string, len(leases))
	for _, s := range leases {
		runners[s.Token] = s.Runner
	}
	locks = slices.DeleteFunc(locks, func(l Lock) bool { return runners[l.Token] == "" })
	for i := range locks {
		locks[i].Runner = runners[locks[i].Token]
	}
	sorting.Func(locks, func(a, b Lock) int { return cmp.Compare(a.Shard, b.Shard) })
	return leases, locks
}
