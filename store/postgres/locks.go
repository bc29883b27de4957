package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Every change of a ring except a renewal is a script that first locks the ring's row.

// a ring's row is named by the first two arguments of each statement.
const ring = `(SELECT id FROM rings WHERE cluster = $1 AND type = $2)`

// A change is the statements of one transaction on a ring.
type change struct {
	script
	ring   driver.TypeID
	shards int // that it locks or unlocks
	err    error
}

// at begins a change of the ring: after it has the lock, seats that have run out
// are gone. There is one moment, and after it a seat that is there lasts.
func at(r driver.TypeID) *change {
	c := &change{ring: r}
	c.do(`INSERT INTO rings (cluster, type, term, token) VALUES ($1, $2, 0, 0) ON CONFLICT DO NOTHING`)
	c.do(`SELECT FROM rings WHERE cluster = $1 AND type = $2 FOR UPDATE`)
	c.do(`DELETE FROM seats WHERE ring = ` + ring + ` AND until <= clock()`)
	return c
}

// do adds a statement. The arguments must be copies, because the caller may stop waiting before they are sent.
func (c *change) do(sql string, args ...any) *result {
	return c.add(sql, append([]any{c.ring.Cluster, c.ring.Type}, args...)...)
}

// carry carries the change out as one transaction, in one round trip.
func (s *Store) carry(ctx context.Context, what string, c *change) error {
	err := s.rings.apply(ctx, c)
	return unknown(what, c.ring.String(), err)
}

// AcquireRingLease implements [driver.Locks].
func (s *Store) AcquireRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, ttl time.Duration) (store.Token, error) {
	if err := driver.CheckRingLease(r, seat, ttl); err != nil {
		return 0, err
	}
	const (
		count = `
UPDATE rings SET token = token + 1,
	term = term + CASE WHEN EXISTS (SELECT FROM seats WHERE ring = rings.id) THEN 0 ELSE 1 END
WHERE cluster = $1 AND type = $2 AND NOT EXISTS (SELECT FROM seats WHERE ring = rings.id AND runner = $3)`
		sit = `
INSERT INTO seats (ring, runner, token, note, until)
SELECT id, $3, token, $4, clock() + $5 FROM rings WHERE cluster = $1 AND type = $2
ON CONFLICT (ring, runner) DO UPDATE SET note = excluded.note, until = excluded.until
RETURNING token`
	)
	var token int64
	c := at(r)
	c.do(count, seat.Runner)
	c.do(sit, seat.Runner, slices.Clone(seat.Metadata), ttl).into(&token)
	if err := s.carry(ctx, "sit down in", c); err != nil {
		return 0, err
	}
	return store.Token(token), nil
}

// RenewRingLease implements [driver.Locks].
func (s *Store) RenewRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, token store.Token, ttl time.Duration) error {
	if err := driver.CheckRingLease(r, seat, ttl); err != nil {
		return err
	}
	seat.Metadata = slices.Clone(seat.Metadata) // the caller may stop waiting
	call := &renewal{ring: r, seat: seat, token: token, ttl: ttl}
	if err := s.rings.renew(ctx, call); err != nil {
		return unknown("renew a ring lease in", r.String(), err)
	}
	if !call.live {
		return driver.NoRingLease(r, seat.Runner, token)
	}
	return nil
}

// ReleaseRingLease implements [driver.Locks].
func (s *Store) ReleaseRingLease(ctx context.Context, r driver.TypeID, runner string, token store.Token) error {
	if err := driver.CheckReleaseRingLease(r, runner); err != nil {
		return err
	}
	c := at(r)
	c.do(`DELETE FROM seats WHERE ring = `+ring+` AND runner = $3 AND token = $4`, runner, int64(token))
	return s.carry(ctx, "rise from", c)
}

// LockShards implements [driver.Locks]. It locks by the rules of [driver.LockRecord].
func (s *Store) LockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	if err := driver.CheckLockShards(r, runner, shards); err != nil {
		return nil, err
	}
	const take = `
INSERT INTO locks (ring, shard, token, term, n)
SELECT r.id, ask.shard, s.token, greatest(r.term, l.term, f.term), greatest(l.n, f.n, 0) + 1
FROM rings r
	JOIN seats s ON s.ring = r.id AND s.runner = $3 AND s.token = $4
	CROSS JOIN (SELECT DISTINCT unnest($5::text[]) AS shard) ask
	LEFT JOIN locks l ON l.ring = r.id AND l.shard = ask.shard
	LEFT JOIN seats holder ON holder.ring = r.id AND holder.token = l.token
	LEFT JOIN shards f ON f.cluster = r.cluster AND f.type = r.type AND f.shard = ask.shard
WHERE r.cluster = $1 AND r.type = $2
	AND (holder.token IS NULL OR holder.token = s.token AND (f.term, f.n) > (l.term, l.n))
ON CONFLICT (ring, shard) DO UPDATE SET token = excluded.token, term = excluded.term, n = excluded.n`
	c := at(r)
	c.shards = len(shards)
	c.do(take, runner, int64(token), slices.Clone(shards))
	if err := s.carry(ctx, "take shards of", c); err != nil {
		return nil, err
	}
	return s.mine(ctx, r, runner, token, shards)
}

// mine reads which of the shards the runner has now.
func (s *Store) mine(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	leases, locks, err := s.Table(ctx, r)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(leases, func(l driver.LiveRingLease) bool { return l.Runner == runner && l.Token == token }) {
		return nil, driver.NoRingLease(r, runner, token)
	}
	asked := make(map[string]bool, len(shards))
	for _, id := range shards {
		asked[id] = true
	}
	var mine []driver.Lock
	for _, l := range locks {
		if l.Token == token && asked[l.Shard] {
			mine = append(mine, l)
		}
	}
	return mine, nil
}

// UnlockShards implements [driver.Locks].
func (s *Store) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	if err := driver.CheckUnlockShards(r, runner, locks); err != nil {
		return err
	}
	const give = `
UPDATE locks l SET token = 0
FROM unnest($5::text[], $6::bigint[], $7::bigint[]) AS given (shard, term, n), seats s
WHERE s.ring = ` + ring + ` AND s.runner = $3 AND s.token = $4
	AND l.ring = s.ring AND l.token = s.token
	AND l.shard = given.shard AND l.term = given.term AND l.n = given.n`
	shards, terms, ns := make([]string, len(locks)), make([]int64, len(locks)), make([]int64, len(locks))
	for i, l := range locks {
		shards[i], terms[i], ns[i] = l.Shard, int64(l.Epoch.Term), int64(l.Epoch.N)
	}
	c := at(r)
	c.shards = len(locks)
	c.do(give, runner, int64(token), shards, terms, ns)
	return s.carry(ctx, "give shards back to", c)
}

// Table implements [driver.Locks].
func (s *Store) Table(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	if err := driver.CheckTypeID(r); err != nil {
		return nil, nil, err
	}
	seats, locks, err := s.rings.tables.Read(ctx, r)
	return seats, locks, unknown("look at", r.String(), err)
}

// RaiseTerm implements [driver.Locks].
func (s *Store) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	if err := driver.CheckTerm(r, atLeast); err != nil {
		return 0, err
	}
	const raise = `
UPDATE rings
SET term = greatest($3, 1 + greatest(term, (SELECT max(f.term) FROM shards f WHERE f.cluster = $1 AND f.type = $2)))
WHERE cluster = $1 AND type = $2
RETURNING term`
	var term int64
	c := at(r)
	c.do(raise, int64(atLeast)).into(&term)
	if err := s.carry(ctx, "raise the term of", c); err != nil {
		return 0, err
	}
	return uint64(term), nil
}
