package store

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A Ring names what runners divide among themselves: the shards of one entity
// type of a cluster. Its shards are those of [State] with the same names.
type Ring struct {
	Cluster string // the name that the nodes have in common
	Type    string // of the entities
}

// String returns cluster/type.
func (r Ring) String() string { return r.Cluster + "/" + r.Type }

// Shard names one shard of the ring.
func (r Ring) Shard(id string) Shard { return Shard{Cluster: r.Cluster, Type: r.Type, ID: id} }

// A Seat describes a runner's ring lease.
type Seat struct {
	Runner string // unique to a process, as host:port and incarnation are
	// Note is opaque metadata for the other runners, such as a weight, of at most [MaxNote] bytes.
	Note []byte
}

// A TakenSeat is a live ring lease.
type TakenSeat struct {
	Seat
	Token Token
	// Left is how long the ring lease lasts unless it is renewed, by the database's clock at some
	// moment after the question was sent.
	Left time.Duration
}

// A Lock is the right of one runner to serve one shard, as long as its ring lease lasts.
type Lock struct {
	Shard  string
	Runner string
	Token  Token // of the runner's ring lease
	Epoch  Epoch // of the runner's tenure of the shard
}

// How much one call may be about.
const (
	MaxNote  = 4 << 10 // bytes of a note
	MaxLocks = 10_000  // shards of one call
)

// Locks are exclusive rights to shards, tied to one ring lease ([Seat]) per runner. One renewal
// keeps all of a runner's locks, and they expire together. [Seating] does the renewing.
//
// A lock's epoch is higher than any that the shard has had or that was claimed. Its holder must
// still claim the shard before reading; see [State]. Calls on one ring are serialized.
type Locks interface {
	// Sit acquires a ring lease for ttl, with a token higher than any before. A runner with a live
	// lease keeps its token and locks, and the lease is extended. Acquiring a lease in a ring that
	// has no live leases increases the ring's term.
	Sit(ctx context.Context, r Ring, s Seat, ttl time.Duration) (Token, error)

	// Keep renews a ring lease for ttl and updates its metadata. It returns [ErrLeaseLost] if the
	// token is wrong or the lease has expired.
	Keep(ctx context.Context, r Ring, s Seat, token Token, ttl time.Duration) error

	// Rise releases a ring lease and its locks. It does nothing if the runner does not hold the
	// token.
	Rise(ctx context.Context, r Ring, runner string, token Token) error

	// Take locks those of the shards that are free or whose holder's lease has ended. It returns
	// the requested locks that the runner then holds, sorted by shard. One that it already held
	// keeps its epoch, unless a higher one has been claimed. It returns [ErrLeaseLost] unless the
	// runner holds the token.
	Take(ctx context.Context, r Ring, runner string, token Token, shards []string) ([]Lock, error)

	// Give unlocks the locks that the runner still holds with the same epoch, and ignores the
	// others. After an unknown outcome, repeat Give before taking the same shards again, or the
	// first call may free the new lock.
	Give(ctx context.Context, r Ring, runner string, token Token, locks []Lock) error

	// Table reads all ring leases that have not expired, by runner, and their locks, by shard, as
	// they were at one moment, and never from a lagging replica.
	Table(ctx context.Context, r Ring) ([]TakenSeat, []Lock, error)

	// RaiseTerm returns a new term that is at least the given one, and above all that the ring or
	// its shards have had. It is not idempotent.
	RaiseTerm(ctx context.Context, r Ring, atLeast uint64) (uint64, error)
}

// A Latch is the lock record of a shard and defines the locking rules. It is driver API.
type Latch struct {
	Seat  Token // that has it, or had it; 0 for none
	Epoch Epoch // of the last lock
}

// Take returns the record after a lock request, and whether the lock is new: because the holder's
// lease has ended, or the requester's own lock is not above the shard's [Fence].
func (l Latch) Take(seat Token, lasts bool, term uint64, claimed Epoch) (Latch, bool) {
	outdone := l.Seat == seat && claimed.Compare(l.Epoch) > 0
	if lasts && !outdone {
		return l, false
	}
	return Latch{Seat: seat, Epoch: Epoch{
		Term: max(term, l.Epoch.Term, claimed.Term),
		N:    max(l.Epoch.N, claimed.N) + 1,
	}}, true
}

// Seated builds the result of [Locks.Table] from raw rows. It is driver API.
func Seated(seats []TakenSeat, locks []Lock) ([]TakenSeat, []Lock) {
	seats = slices.DeleteFunc(seats, func(s TakenSeat) bool { return s.Left <= 0 })
	sorting.Func(seats, func(a, b TakenSeat) int { return strings.Compare(a.Runner, b.Runner) })
	runners := make(map[Token]string, len(seats))
	for _, s := range seats {
		runners[s.Token] = s.Runner
	}
	locks = slices.DeleteFunc(locks, func(l Lock) bool { return runners[l.Token] == "" })
	for i := range locks {
		locks[i].Runner = runners[locks[i].Token]
	}
	sorting.Func(locks, func(a, b Lock) int { return cmp.Compare(a.Shard, b.Shard) })
	return seats, locks
}
