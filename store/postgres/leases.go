package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// limit is how long the names of leases in the table get, in bytes. An index
// takes no more than 2,700.
const limit = 255

// Acquire implements [store.Leases].
func (s *Store) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	if strings.HasPrefix(name, lease.JoinPrefix) {
		q := script{replication: unconfirmed}
		q.add(`DELETE FROM leases WHERE name IN (
	SELECT name FROM leases WHERE starts_with(name, $1) AND until < clock() - $2 FOR UPDATE SKIP LOCKED)`, lease.JoinPrefix, lease.KeepJoins)
		_ = s.control.run(ctx, &q) // the next join tries again
	}
	// One statement decides; who waits for the row decides by what it is then.
	const acquire = `
INSERT INTO leases AS l (name, owner, token, until)
VALUES ($1, $2, 1, clock() + $3)
ON CONFLICT (name) DO UPDATE
	SET owner = excluded.owner, token = l.token + 1, until = clock() + $3
	WHERE l.owner = '' OR l.until <= clock()
RETURNING token, until - clock()`
	for {
		h, err := s.grant(ctx, owner, acquire, driver.Key(name, limit), owner, ttl)
		if err == nil && h.Owner == "" {
			h, err = s.look(ctx, name)
		}
		switch {
		case err != nil:
			return store.LeaseState{}, unknown("acquire", name, err)
		case h.Owner == owner:
			return h, nil
		case h.Owner != "": // else it became free in between
			return h, &store.HeldError{Name: name, By: h.Owner, For: h.Left}
		}
	}
}

// Renew implements [store.Leases].
func (s *Store) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	const renew = `
UPDATE leases SET until = clock() + $4
WHERE name = $1 AND owner = $2 AND token = $3 AND until > clock()
RETURNING token, until - clock()`
	h, err := s.grant(ctx, owner, renew, driver.Key(name, limit), owner, int64(token), ttl)
	switch {
	case err == nil && h.Owner == "":
		return h, fmt.Errorf("%w: renew %q: the store knows no such holder with token %d", store.ErrLeaseLost, name, token)
	case err != nil:
		return h, unknown("renew", name, err)
	default:
		return h, nil
	}
}

// Release implements [store.Leases].
func (s *Store) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := driver.CheckLease(name, owner, driver.MaxTTL); err != nil {
		return err
	}
	const release = `UPDATE leases SET owner = '' WHERE name = $1 AND owner = $2 AND token = $3`
	var q script
	q.add(release, driver.Key(name, limit), owner, int64(token))
	err := s.control.run(ctx, &q)
	return unknown("release", name, err)
}

// Holder implements [store.Leases].
func (s *Store) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	h, err := s.look(ctx, name)
	if err != nil {
		return store.LeaseState{}, unknown("look at", name, err)
	}
	return h, nil
}

func (s *Store) look(ctx context.Context, name string) (store.LeaseState, error) {
	const look = `SELECT token, until - clock(), owner FROM leases WHERE name = $1`
	var q script
	var h store.LeaseState
	q.add(look, driver.Key(name, limit)).into(&h.Token, &h.Left, &h.Owner)
	err := s.control.run(ctx, &q)
	if h.Owner == "" || h.Left <= 0 {
		h = store.LeaseState{Token: h.Token}
	}
	return h, err
}

// grant runs a statement that returns the token and remaining time of owner's lease. Without a
// row the result is zero.
func (s *Store) grant(ctx context.Context, owner, sql string, args ...any) (store.LeaseState, error) {
	var q script
	h := store.LeaseState{Owner: owner}
	granted := q.add(sql, args...).into(&h.Token, &h.Left)
	if err := s.control.run(ctx, &q); err != nil || granted.rows == 0 {
		return store.LeaseState{}, err
	}
	return h, nil
}
