package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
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

func (l leases) update(ctx context.Context, name string, change func(*store.Holding) error) (h store.Holding, err error) {
	err = updateAt(ctx, l.partition(store.Key(name, 512)), func(stored *leaseHeader, now time.Time) error {
		if mayBeCopied := stored.Token == 0 && len(name) >= sqlLeaseKey; mayBeCopied {
			if _, err := l.partition(store.Key(name, sqlLeaseKey)).read(ctx, stored); err != nil {
				return err
			}
		}
		h = store.Holding{Token: stored.Token}
		if stored.Owner != "" && now.Before(stored.Until) {
			h.Owner, h.Left = stored.Owner, stored.Until.Sub(now)
		}
		err := change(&h)
		*stored = leaseHeader{h.Owner, h.Token, now.Add(h.Left)}
		return err
	})
	if err != nil && !store.Refused(err) {
		h = store.Holding{}
	}
	return h, err
}

// Acquire implements [store.Leases].
func (l leases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	if err := store.CheckLease(name, owner, ttl); err != nil {
		return store.Holding{}, err
	}
	return l.update(ctx, name, func(h *store.Holding) error {
		switch h.Owner {
		case owner:
			return errUnchanged
		case "":
			*h = store.Holding{Owner: owner, Token: h.Token + 1, Left: ttl}
			return nil
		}
		return &store.HeldError{Name: name, By: h.Owner, For: h.Left}
	})
}

// Renew implements [store.Leases].
func (l leases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.Holding, error) {
	if err := store.CheckLease(name, owner, ttl); err != nil {
		return store.Holding{}, err
	}
	return l.update(ctx, name, func(h *store.Holding) error {
		if h.Owner != owner || h.Token != token {
			return fmt.Errorf("%w: %s does not hold %q with token %d", store.ErrLeaseLost, owner, name, token)
		}
		h.Left = ttl
		return nil
	})
}

// Release implements [store.Leases].
func (l leases) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := store.CheckLease(name, owner, store.MaxTTL); err != nil {
		return err
	}
	_, err := l.update(ctx, name, func(h *store.Holding) error {
		if h.Owner != owner || h.Token != token {
			return errUnchanged
		}
		*h = store.Holding{Token: token}
		return nil
	})
	return err
}

// Holder implements [store.Leases].
func (l leases) Holder(ctx context.Context, name string) (store.Holding, error) {
	return l.update(ctx, name, func(*store.Holding) error { return errUnchanged })
}
