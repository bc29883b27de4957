package coordination

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// RingLocks keeps the leases and locks of a ring in one header.
type RingLocks struct {
	db       *cql.DB
	terms    *State
	renewals *renewals
}

// NewRingLocks returns the locks of a keyspace. They take their terms from its state, so that the epochs of
// locks and of claims are comparable.
func NewRingLocks(db *cql.DB, terms *State) RingLocks { return RingLocks{db, terms, &renewals{db: db}} }

// RingPartition returns the partition of a ring's leases and locks.
func RingPartition(db *cql.DB, r driver.TypeID) cql.Partition {
	return cql.Partition{DB: db, Kind: "ring", Ring: r}
}

// A RingHeader is the stored form of a ring. A lock counts only while the lease with its token is
// live.
type RingHeader struct {
	Term   uint64               `json:"term"`
	Token  store.Token          `json:"token"`  // the last one
	Leases map[string]ringLease `json:"leases"` // by runner
	Locks  map[string]ringLock  `json:"locks"`  // by shard
}

type ringLease struct {
	Token store.Token `json:"token"`
	Note  []byte      `json:"note"`
	// Until bounds what [renewals] may grant, and never decreases.
	Until time.Time `json:"until"`
	// Expires is the expiry without later renewals. A lease that release 0.4.0 has stored has only Until.
	Expires time.Time `json:"expires,omitzero"`
}

func (l ringLease) expiry() time.Time {
	if l.Expires.IsZero() {
		return l.Until
	}
	return l.Expires
}

func (l ringLease) extended(to time.Time) ringLease {
	if to.After(l.expiry()) && !to.After(l.Until) {
		l.Expires = to
	}
	return l
}

// grant starts or renews a lease.
func (h *RingHeader) grant(s driver.RingLease, token store.Token, now time.Time, ttl time.Duration) {
	until := timing.Later(now.Add(reservedTTLs*ttl), h.Leases[s.Runner].Until)
	h.Leases[s.Runner] = ringLease{Token: token, Note: s.Metadata, Until: until, Expires: now.Add(ttl)}
}

// A ringLock is the stored form of a [driver.LockRecord].
type ringLock struct {
	Holder store.Token  `json:"token"`
	Epoch  driver.Epoch `json:"epoch"`
}

func (h *RingHeader) holds(runner string, token store.Token) bool {
	lease, ok := h.Leases[runner]
	return ok && lease.Token == token
}

// take locks the free ones among some shards, given their claimed epochs.
func (h *RingHeader) take(runner string, token store.Token, shards []string, claimed []driver.Epoch) (held []driver.Lock, changed bool) {
	live := map[store.Token]bool{}
	for _, lease := range h.Leases {
		live[lease.Token] = true
	}
	for i, shard := range shards {
		old := driver.LockRecord(h.Locks[shard])
		lock, isNew := old.Lock(token, live[old.Holder], h.Term, claimed[i])
		h.Locks[shard], changed = ringLock(lock), changed || isNew
		if lock.Holder == token {
			held = append(held, driver.Lock{Shard: shard, Runner: runner, Token: token, Epoch: lock.Epoch})
		}
	}
	return held, changed
}

// update passes the header to change without its expired leases.
func (l RingLocks) update(ctx context.Context, r driver.TypeID, change func(*RingHeader, time.Time) error) error {
	return cql.UpdateAt(ctx, RingPartition(l.db, r), func(h *RingHeader, now time.Time) error {
		if h.Leases == nil {
			h.Leases, h.Locks = map[string]ringLease{}, map[string]ringLock{}
		}
		if err := l.renewals.apply(ctx, r, h); err != nil {
			return err
		}
		maps.DeleteFunc(h.Leases, func(_ string, lease ringLease) bool { return !now.Before(lease.expiry()) })
		return change(h, now)
	})
}

// AcquireRingLease implements [driver.Locks].
func (l RingLocks) AcquireRingLease(ctx context.Context, r driver.TypeID, s driver.RingLease, ttl time.Duration) (token store.Token, err error) {
	if err := driver.CheckRingLease(r, s, ttl); err != nil {
		return 0, err
	}
	err = l.update(ctx, r, func(h *RingHeader, now time.Time) error {
		if len(h.Leases) == 0 {
			h.Term++
		}
		token = h.Leases[s.Runner].Token
		if token == 0 {
			h.Token++
			token = h.Token
		}
		h.grant(s, token, now, ttl)
		return nil
	})
	if err != nil {
		return 0, err
	}
	return token, nil
}

// RenewRingLease implements [driver.Locks].
func (l RingLocks) RenewRingLease(ctx context.Context, r driver.TypeID, s driver.RingLease, token store.Token, ttl time.Duration) error {
	if err := driver.CheckRingLease(r, s, ttl); err != nil {
		return err
	}
	result, err := l.renewals.renew(ctx, leaseID{r, s.Runner, token}, s.Metadata, ttl)
	if err != nil || result == renewed {
		return err
	}
	err = l.update(ctx, r, func(h *RingHeader, now time.Time) error {
		if !h.holds(s.Runner, token) {
			return driver.NoRingLease(r, s.Runner, token)
		}
		h.grant(s, token, now, ttl)
		return nil
	})
	if result == renewedNearBound && !driver.Refused(err) { // the next call tries again
		return nil
	}
	return err
}

// ReleaseRingLease implements [driver.Locks].
func (l RingLocks) ReleaseRingLease(ctx context.Context, r driver.TypeID, runner string, token store.Token) error {
	if err := driver.CheckReleaseRingLease(r, runner); err != nil {
		return err
	}
	return l.update(ctx, r, func(h *RingHeader, _ time.Time) error {
		if !h.holds(runner, token) {
			return cql.ErrUnchanged
		}
		delete(h.Leases, runner)
		return nil
	})
}

// LockShards implements [driver.Locks].
func (l RingLocks) LockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) (held []driver.Lock, err error) {
	if err := driver.CheckLockShards(r, runner, shards); err != nil {
		return nil, err
	}
	shards = slices.Compact(slices.Sorted(slices.Values(shards)))
	claimed, err := l.terms.claimedEpochs(ctx, r, shards)
	if err != nil {
		return nil, err
	}
	err = l.update(ctx, r, func(h *RingHeader, _ time.Time) error {
		if !h.holds(runner, token) {
			return driver.NoRingLease(r, runner, token)
		}
		var changed bool
		held, changed = h.take(runner, token, shards, claimed)
		if !changed {
			return cql.ErrUnchanged
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return held, nil
}

// UnlockShards implements [driver.Locks].
func (l RingLocks) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	if err := driver.CheckUnlockShards(r, runner, locks); err != nil {
		return err
	}
	return l.update(ctx, r, func(h *RingHeader, _ time.Time) error {
		if !h.holds(runner, token) {
			return cql.ErrUnchanged
		}
		for _, lock := range locks {
			if h.Locks[lock.Shard] == (ringLock{token, lock.Epoch}) {
				h.Locks[lock.Shard] = ringLock{Epoch: lock.Epoch}
			}
		}
		return nil
	})
}

// Table implements [driver.Locks].
func (l RingLocks) Table(ctx context.Context, r driver.TypeID) (seats []driver.LiveRingLease, locks []driver.Lock, err error) {
	if err := driver.CheckTypeID(r); err != nil {
		return nil, nil, err
	}
	err = l.update(ctx, r, func(h *RingHeader, now time.Time) error {
		for runner, lease := range h.Leases {
			seats = append(seats, driver.LiveRingLease{RingLease: driver.RingLease{Runner: runner, Metadata: lease.Note}, Token: lease.Token, Left: lease.expiry().Sub(now)})
		}
		for shard, lock := range h.Locks {
			locks = append(locks, driver.Lock{Shard: shard, Token: lock.Holder, Epoch: lock.Epoch})
		}
		return cql.ErrUnchanged
	})
	seats, locks = driver.LiveTable(seats, locks)
	return seats, locks, err
}

// RaiseTerm implements [driver.Locks]. It also raises the term that claims use.
func (l RingLocks) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (term uint64, err error) {
	if err := driver.CheckTerm(r, atLeast); err != nil {
		return 0, err
	}
	err = l.update(ctx, r, func(h *RingHeader, _ time.Time) (err error) {
		term, err = l.terms.raise(ctx, r, 1, max(atLeast, h.Term+1))
		h.Term = term
		return err
	})
	if err != nil {
		return 0, err
	}
	return term, nil
}
