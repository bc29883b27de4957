package sqlite

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// at runs f in a transaction on a ring, of which the seats that have run out are
// gone: there is one moment, and after it a seat that is there lasts. If ctx ends first, f may
// still be running when at returns.
func (s *Store) at(ctx context.Context, what string, r driver.TypeID, shards int, f func(q *session, ring int64)) error {
	const (
		enter = `INSERT INTO rings (cluster, type, term, token) VALUES (?1, ?2, 0, 0) ON CONFLICT DO NOTHING`
		look  = `SELECT id FROM rings WHERE cluster = ?1 AND type = ?2`
		clean = `DELETE FROM seats WHERE ring = ?1 AND ` + left + ` <= 0`
	)
	c := &ringChange{apply: func(q *session) {
		q.exec(enter, r.Cluster, r.Type)
		var ring int64
		q.row(look, []any{r.Cluster, r.Type}, &ring)
		q.exec(clean, ring)
		f(q, ring)
	}}
	err := s.ringChanges.Do(ctx, r, c, 1+shards)
	if err == nil {
		err = c.err
	}
	return unknownUnlessRefused(what, r.String(), err)
}

// AcquireRingLease implements [driver.Locks].
func (s *Store) AcquireRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, ttl time.Duration) (store.Token, error) {
	if err := driver.CheckRingLease(r, seat, ttl); err != nil {
		return 0, err
	}
	const (
		known = `
UPDATE seats SET note = coalesce(?3, x''), until = clock() + ?4 WHERE ring = ?1 AND runner = ?2
RETURNING token`
		next = `
UPDATE rings SET token = token + 1, term = term + NOT EXISTS (SELECT 1 FROM seats WHERE ring = ?1) WHERE id = ?1
RETURNING token`
		enter = `
INSERT INTO seats (ring, runner, note, token, boot, until)
VALUES (?1, ?2, coalesce(?3, x''), ?5, boot(), clock() + ?4)`
	)
	seat.Metadata = slices.Clone(seat.Metadata)
	var token int64
	err := s.at(ctx, "sit down in", r, 0, func(q *session, ring int64) {
		row := []any{ring, seat.Runner, seat.Metadata, ttl.Microseconds()}
		renewed := q.optionalRow(known, row, &token)
		if !renewed {
			q.row(next, []any{ring}, &token)
			q.exec(enter, append(row, token)...)
		}
	})
	if err != nil {
		return 0, err
	}
	return store.Token(token), nil
}

// RenewRingLease implements [driver.Locks].
func (s *Store) RenewRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, token store.Token, ttl time.Duration) error {
	if err := driver.CheckRingLease(r, seat, ttl); err != nil {
		return err
	}
	const keep = `
UPDATE seats SET note = coalesce(?4, x''), until = clock() + ?5
WHERE ring = ?1 AND runner = ?2 AND token = ?3`
	seat.Metadata = slices.Clone(seat.Metadata)
	return s.at(ctx, "renew a ring lease in", r, 0, func(q *session, ring int64) {
		renewed := q.exec(keep, ring, seat.Runner, int64(token), seat.Metadata, ttl.Microseconds())
		if renewed == 0 {
			q.fail(driver.NoRingLease(r, seat.Runner, token))
		}
	})
}

// ReleaseRingLease implements [driver.Locks].
func (s *Store) ReleaseRingLease(ctx context.Context, r driver.TypeID, runner string, token store.Token) error {
	if err := driver.CheckReleaseRingLease(r, runner); err != nil {
		return err
	}
	const rise = `DELETE FROM seats WHERE ring = ?1 AND runner = ?2 AND token = ?3`
	return s.at(ctx, "rise from", r, 0, func(q *session, ring int64) {
		q.exec(rise, ring, runner, int64(token))
	})
}

// take locks by the rules of [driver.LockRecord].
const take = `
INSERT INTO locks (ring, shard, token, term, n)
SELECT r.id, ask.value, ?2,
	max(r.term, coalesce(l.term, 0), coalesce(f.term, 0)), max(coalesce(l.n, 0), coalesce(f.n, 0)) + 1
FROM rings r
	JOIN (SELECT DISTINCT value FROM json_each(?3)) ask
	LEFT JOIN locks l ON l.ring = r.id AND l.shard = ask.value
	LEFT JOIN seats holder ON holder.ring = r.id AND holder.token = l.token
	LEFT JOIN shards f ON f.cluster = r.cluster AND f.type = r.type AND f.shard = ask.value
WHERE r.id = ?1
	AND (holder.token IS NULL OR holder.token = ?2 AND (f.term, f.n) > (l.term, l.n))
ON CONFLICT (ring, shard) DO UPDATE SET token = excluded.token, term = excluded.term, n = excluded.n`

// LockShards implements [driver.Locks].
func (s *Store) LockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	if err := driver.CheckLockShards(r, runner, shards); err != nil {
		return nil, err
	}
	const sits = `SELECT EXISTS (SELECT 1 FROM seats WHERE ring = ?1 AND runner = ?2 AND token = ?3)`
	ask, err := json.Marshal(shards)
	if err != nil {
		return nil, fmt.Errorf("%w: shards %q: %w", store.ErrBadArgument, shards, err)
	}
	var locks []driver.Lock
	err = s.at(ctx, "take shards of", r, len(shards), func(q *session, ring int64) {
		var there bool
		q.row(sits, []any{ring, runner, int64(token)}, &there)
		if !there {
			q.fail(driver.NoRingLease(r, runner, token))
		}
		q.exec(take, ring, int64(token), string(ask))
		l := driver.Lock{Runner: runner, Token: token}
		locks = collect(q, held, []any{ring, int64(token), string(ask)}, &l, &l.Shard, &l.Epoch.Term, &l.Epoch.N)
	})
	if err != nil {
		return nil, err
	}
	return locks, nil
}

// held reads which of the requested shards are locked with a token.
const held = `
SELECT shard, term, n FROM locks
WHERE ring = ?1 AND token = ?2 AND shard IN (SELECT value FROM json_each(?3))
ORDER BY shard`

// UnlockShards implements [driver.Locks].
func (s *Store) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	if err := driver.CheckUnlockShards(r, runner, locks); err != nil {
		return err
	}
	const give = `
UPDATE locks SET token = 0
WHERE ring = ?1 AND token = ?3
	AND EXISTS (SELECT 1 FROM seats WHERE ring = ?1 AND runner = ?2 AND token = ?3)
	AND (shard, term, n) IN (SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each(?4))`
	rows := make([][3]any, len(locks))
	for i, l := range locks {
		rows[i] = [3]any{l.Shard, l.Epoch.Term, l.Epoch.N}
	}
	given, err := json.Marshal(rows)
	if err != nil {
		return fmt.Errorf("%w: locks %v: %w", store.ErrBadArgument, locks, err)
	}
	return s.at(ctx, "give shards back to", r, len(locks), func(q *session, ring int64) {
		q.exec(give, ring, runner, int64(token), string(given))
	})
}

// Table implements [driver.Locks].
func (s *Store) Table(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	if err := driver.CheckTypeID(r); err != nil {
		return nil, nil, err
	}
	seats, locks, err := s.ringTables.Read(ctx, r)
	return seats, locks, unknown("look at", r.String(), err)
}

// RaiseTerm implements [driver.Locks].
func (s *Store) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	if err := driver.CheckTerm(r, atLeast); err != nil {
		return 0, err
	}
	const raise = `
UPDATE rings
SET term = max(?2, 1 + max(term, (
	SELECT coalesce(max(f.term), 0) FROM shards f WHERE f.cluster = rings.cluster AND f.type = rings.type)))
WHERE id = ?1
RETURNING term`
	var term int64
	err := s.at(ctx, "raise the term of", r, 0, func(q *session, ring int64) {
		q.row(raise, []any{ring, int64(atLeast)}, &term)
	})
	if err != nil {
		return 0, err
	}
	return uint64(term), nil
}
