package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type leases struct{ db *database }

type leaseHeader struct {
	Owner string      `json:"owner"`
	Token store.Token `json:"token"`
	Until time.Time   `json:"until"`
}

// sqlLeaseKey is the length to which the SQL stores shorten the name of a lease. A copy knows only that form, so
// such a lease continues from the record under it.
const sqlLeaseKey = 255

func (l leases) partition(key string) partition { return partition{db: l.db, kind: "lease", id: key} }

func (l leases) update(ctx context.Context, name string, change func(*store.LeaseState) error) (h store.LeaseState, err error) {
	err = updateAt(ctx, l.partition(driver.Key(name, 512)), func(stored *leaseHeader, now time.Time) error {
		if mayBeCopied := stored.Token == 0 && len(name) >= sqlLeaseKey; mayBeCopied {
			if _, err := l.partition(driver.Key(name, sqlLeaseKey)).read(ctx, stored); err != nil {
				return err
			}
		}
		h = store.LeaseState{Token: stored.Token}
		if stored.Owner != "" && now.Before(stored.Until) {
			h.Owner, h.Left = stored.Owner, stored.Until.Sub(now)
		}
		err := change(&h)
		*stored = leaseHeader{h.Owner, h.Token, now.Add(h.Left)}
		return err
	})
	if err != nil && !driver.Refused(err) {
		h = store.LeaseState{}
	}
	return h, err
}

// Acquire implements [store.Leases].
func (l leases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	return l.update(ctx, name, func(h *store.LeaseState) error {
		switch h.Owner {
		case owner:
			return errUnchanged
		case "":
			*h = store.LeaseState{Owner: owner, Token: h.Token + 1, Left: ttl}
			return nil
		}
		return &store.HeldError{Name: name, By: h.Owner, For: h.Left}
	})
}

// Renew implements [store.Leases].
func (l leases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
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
func (l leases) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := driver.CheckLease(name, owner, driver.MaxTTL); err != nil {
		return err
	}
	_, err := l.update(ctx, name, func(h *store.LeaseState) error {
		if h.Owner != owner || h.Token != token {
			return errUnchanged
		}
		*h = store.LeaseState{Token: token}
		return nil
	})
	return err
}

// Holder implements [store.Leases].
func (l leases) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return l.update(ctx, name, func(*store.LeaseState) error { return errUnchanged })
}
