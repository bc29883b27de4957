package coordination

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// Leases keeps each named lease in the header of its own partition.
type Leases struct{ db *cql.DB }

// A LeaseHeader is the stored form of a lease. Token stays after a release or an expiry, so that the
// next holder gets a higher one.
type LeaseHeader struct {
	Owner string      `json:"owner"`
	Token store.Token `json:"token"`
	Until time.Time   `json:"until"`
}

// SQLLeaseKey is the length to which the SQL stores shorten the name of a lease. A copy knows only that form, so
// such a lease continues from the record under it.
const SQLLeaseKey = 255

// NewLeases returns the leases of a keyspace.
func NewLeases(db *cql.DB) Leases { return Leases{db} }

// LeasePartition returns the partition of the lease with a key, which is its shortened name.
func LeasePartition(db *cql.DB, key string) cql.Partition {
	return cql.Partition{DB: db, Kind: "lease", ID: key}
}

func (l Leases) update(ctx context.Context, name string, change func(*store.LeaseState) error) (h store.LeaseState, err error) {
	err = cql.UpdateAt(ctx, LeasePartition(l.db, driver.Key(name, 512)), func(stored *LeaseHeader, now time.Time) error {
		if mayBeCopied := stored.Token == 0 && len(name) >= SQLLeaseKey; mayBeCopied {
			if _, err := LeasePartition(l.db, driver.Key(name, SQLLeaseKey)).Read(ctx, stored); err != nil {
				return err
			}
		}
		h = store.LeaseState{Token: stored.Token}
		if stored.Owner != "" && now.Before(stored.Until) {
			h.Owner, h.Left = stored.Owner, stored.Until.Sub(now)
		}
		err := change(&h)
		*stored = LeaseHeader{h.Owner, h.Token, now.Add(h.Left)}
		return err
	})
	if err != nil && !driver.Refused(err) {
		h = store.LeaseState{}
	}
	return h, err
}

// Acquire implements [store.Leases].
func (l Leases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	return l.update(ctx, name, func(h *store.LeaseState) error {
		switch h.Owner {
		case owner:
			return cql.ErrUnchanged
		case "":
			*h = store.LeaseState{Owner: owner, Token: h.Token + 1, Left: ttl}
			return nil
		}
		return &store.HeldError{Name: name, By: h.Owner, For: h.Left}
	})
}

// Renew implements [store.Leases].
func (l Leases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	return l.update(ctx, name, func(h *store.LeaseState) error {
		if h.Owner != owner || h.Token != token {
			return fmt.Errorf("%w: %s does not hold %q with token %d", store.ErrLeaseLost, owner, name, token)
		}
		h.Left = ttl
		return nil
	})
}

// Release implements [store.Leases].
func (l Leases) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := driver.CheckLease(name, owner, driver.MaxTTL); err != nil {
		return err
	}
	_, err := l.update(ctx, name, func(h *store.LeaseState) error {
		if h.Owner != owner || h.Token != token {
			return cql.ErrUnchanged
		}
		*h = store.LeaseState{Token: token}
		return nil
	})
	return err
}

// Holder implements [store.Leases].
func (l Leases) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return l.update(ctx, name, func(*store.LeaseState) error { return cql.ErrUnchanged })
}
