package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// limit is how long the names of leases in the table get, in bytes.
const limit = 255

// left is how long a row lasts, in microseconds; not above 0 if it has run out.
const left = `CASE WHEN boot = boot() THEN until - clock() ELSE 0 END`

const acquire = `
INSERT INTO leases (name, owner, token, boot, until)
VALUES (?1, ?2, 1, boot(), clock() + ?3)
ON CONFLICT (name) DO UPDATE
	SET owner = excluded.owner, token = token + 1, boot = excluded.boot, until = excluded.until
	WHERE owner = '' OR ` + left + ` <= 0
RETURNING token, until - clock()`

// Acquire implements [store.Leases].
func (s *Store) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	var h store.LeaseState
	err := s.transact(ctx, false, func(q *session) {
		if strings.HasPrefix(name, lease.JoinPrefix) {
			const forget = `DELETE FROM leases WHERE name GLOB ?1 AND (boot <> boot() OR until < clock() - ?2)`
			q.exec(forget, lease.JoinPrefix+"*", lease.KeepJoins.Microseconds())
		}
		var micros int64
		granted := q.optionalRow(acquire, []any{driver.Key(name, limit), owner, ttl.Microseconds()}, &h.Token, &micros)
		h.Owner, h.Left = owner, time.Duration(micros)*time.Microsecond
		if !granted && q.err == nil {
			h, q.err = look(ctx, q.tx, name)
		}
	})
	switch {
	case err != nil:
		return store.LeaseState{}, unknown("acquire", name, err)
	case h.Owner != owner:
		return h, &store.HeldError{Name: name, By: h.Owner, For: h.Left}
	default:
		return h, nil
	}
}

const renew = `
UPDATE leases SET until = clock() + ?4
WHERE name = ?1 AND owner = ?2 AND token = ?3 AND ` + left + ` > 0
RETURNING token, until - clock()`

// Renew implements [store.Leases].
func (s *Store) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	if err := driver.CheckLease(name, owner, ttl); err != nil {
		return store.LeaseState{}, err
	}
	if err := s.inPlace(); err != nil {
		return store.LeaseState{}, unknown("renew", name, err)
	}
	var micros int64
	err := s.db.QueryRowContext(ctx, renew, driver.Key(name, limit), owner, int64(token), ttl.Microseconds()).Scan(&token, &micros)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return store.LeaseState{}, fmt.Errorf("%w: renew %q: the store knows no such holder with token %d", store.ErrLeaseLost, name, token)
	case err != nil:
		return store.LeaseState{}, unknown("renew", name, err)
	default:
		return store.LeaseState{Owner: owner, Token: token, Left: time.Duration(micros) * time.Microsecond}, nil
	}
}

// Release implements [store.Leases].
func (s *Store) Release(ctx context.Context, name, owner string, token store.Token) error {
	if err := driver.CheckLease(name, owner, driver.MaxTTL); err != nil {
		return err
	}
	const release = `UPDATE leases SET owner = '' WHERE name = ?1 AND owner = ?2 AND token = ?3`
	_, err := s.db.ExecContext(ctx, release, driver.Key(name, limit), owner, int64(token))
	return unknown("release", name, err)
}

// Holder implements [store.Leases].
func (s *Store) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	h, err := look(ctx, s.db, name)
	return h, unknown("look at", name, err)
}

// querier is a database or a transaction.
type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// eachRow scans each row of a query into dest, and then calls f.
func eachRow(ctx context.Context, q querier, query string, args, dest []any, f func() error) error {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		if err := f(); err != nil {
			return err
		}
	}
	return rows.Err()
}

// allRows does what [collect] does, outside a session. If the query fails, it returns no rows.
func allRows[T any](ctx context.Context, q querier, query string, args []any, row *T, dest ...any) (all []T, _ error) {
	err := eachRow(ctx, q, query, args, dest, func() error {
		all = append(all, *row)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func look(ctx context.Context, q querier, name string) (store.LeaseState, error) {
	const look = `SELECT owner, token, ` + left + ` FROM leases WHERE name = ?1`
	var owner string
	var token, micros int64
	err := q.QueryRowContext(ctx, look, driver.Key(name, limit)).Scan(&owner, &token, &micros)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return store.LeaseState{}, nil
	case err != nil:
		return store.LeaseState{}, err
	case owner == "" || micros <= 0:
		return store.LeaseState{Token: store.Token(token)}, nil
	default:
		return store.LeaseState{Owner: owner, Token: store.Token(token), Left: time.Duration(micros) * time.Microsecond}, nil
	}
}
