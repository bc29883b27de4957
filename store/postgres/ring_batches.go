package postgres

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/ringcalls"
)

const (
	// A transaction has about maxWeight shards, and each change counts as changeWeight more.
	maxWeight, changeWeight = 1000, 30
	maxRenewals             = 1024
	// ringLockWait is how long a locked ring may hold up the changes of other rings.
	ringLockWait = 100 * time.Millisecond
	lockedPause  = 10 * time.Millisecond
)

var errLocked = errors.New("another transaction has locked the ring's rows")

// ringBatches combines the calls on all rings into few requests. Changes can wait for locks, and
// have one request in flight, so the second reserved connection stays free for the others.
type ringBatches struct {
	control pool
	timeout time.Duration
	changes ringcalls.Queue[*change]
	tables  *ringcalls.Tables
	// renewals has a queue for each binary magnitude of the TTL. On a hung connection, the long
	// timeout of a long lease would otherwise hold up a short one until it expires.
	renewals [64]ringcalls.Queue[*renewal]
}

// A renewal is one call of Keep.
type renewal struct {
	ring  driver.TypeID
	seat  driver.RingLease
	token store.Token
	ttl   time.Duration
	live  bool
	err   error
}

func newRingBatches(control pool, timeout time.Duration) *ringBatches {
	b := &ringBatches{control: control, timeout: timeout}
	b.changes.Run, b.changes.Max = b.applyAll, maxWeight
	b.tables = ringcalls.NewTables(b.readAll)
	for i := range b.renewals {
		b.renewals[i].Run, b.renewals[i].Max = b.renewAll, maxRenewals
	}
	return b
}

// apply makes a change atomically.
func (b *ringBatches) apply(ctx context.Context, c *change) error {
	return b.whileLocked(ctx, func() error {
		if err := b.changes.Do(ctx, c.ring, c, changeWeight+c.shards); err != nil {
			return b.control.health.explain(err)
		}
		return c.err
	})
}

// renew extends a lease, and sets r.live if there is one.
func (b *ringBatches) renew(ctx context.Context, r *renewal) error {
	queue := &b.renewals[bits.Len64(uint64(r.ttl))]
	return b.whileLocked(ctx, func() error {
		if err := queue.Do(ctx, r.ring, r, 1); err != nil {
			return b.control.health.explain(err)
		}
		return r.err
	})
}

// whileLocked repeats a call that has found its rows locked, for as long as a statement may take.
func (b *ringBatches) whileLocked(ctx context.Context, call func() error) error {
	deadline := time.Now().Add(b.timeout)
	err := call()
	for errors.Is(err, errLocked) && time.Now().Before(deadline) {
		wake.Sleep(ctx, lockedPause)
		err = call()
		if err != nil && ctx.Err() != nil {
			return errors.Join(errLocked, ctx.Err())
		}
	}
	return err
}

// applyAll runs changes in one transaction. If one fails, it runs the others again without it.
func (b *ringBatches) applyAll(ctx context.Context, changes []*change) {
	slices.SortStableFunc(changes, func(a, b *change) int { // all nodes lock in this order
		return cmp.Or(cmp.Compare(a.ring.Cluster, b.ring.Cluster), cmp.Compare(a.ring.Type, b.ring.Type))
	})
	for len(changes) > 0 {
		failed, err := b.tryAll(ctx, changes)
		if failed < 0 {
			for _, c := range changes {
				c.err = err
			}
			return
		}
		changes[failed].err = err
		changes = slices.Delete(changes, failed, failed+1)
	}
}

// tryAll returns the index of the change whose statement has rolled the transaction back, or -1.
func (b *ringBatches) tryAll(ctx context.Context, changes []*change) (failed int, err error) {
	var q script
	begun := q.add(`SET LOCAL lock_timeout = $1`, milliseconds(ringLockWait))
	for _, c := range changes {
		q.statements = append(q.statements, c.statements...)
	}
	const incomplete = -1
	for _, r := range q.statements {
		r.rows = incomplete
	}
	err = b.control.run(ctx, &q)
	code := statementError(err)
	if code == "" || begun.rows == incomplete {
		return -1, err
	}
	if code == codeLockTimeout {
		err = errLocked
	}
	return slices.IndexFunc(changes, func(c *change) bool { return c.statements[len(c.statements)-1].rows == incomplete }), err
}

// statementError returns the code of an error that has certainly rolled a script back, or "".
func statementError(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.SeverityUnlocalized == "ERROR" {
		return e.Code
	}
	return ""
}

// renewLeases waits for no lock, and needs none on the rings. A change first deletes the expired
// leases: it waits for this statement and then sees the new time, or has locked the row before it.
const renewLeases = `
WITH live AS (
	SELECT a.i, s.ring, s.runner, s.token, a.ttl, substring($8 FROM a.at FOR a.size) AS note
	FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::bigint[], $6::int[], $7::int[])
		WITH ORDINALITY a (cluster, type, runner, token, ttl, at, size, i)
		JOIN rings r ON r.cluster = a.cluster AND r.type = a.type
		JOIN seats s ON s.ring = r.id AND s.runner = a.runner AND s.token = a.token
	WHERE s.until > clock()
), locked AS (
	SELECT live.* FROM live JOIN seats s USING (ring, runner, token)
	WHERE s.until > clock()
	FOR NO KEY UPDATE OF s SKIP LOCKED
), renewed AS (
	UPDATE seats s SET note = l.note, until = clock() + l.ttl * interval '1 microsecond'
	FROM locked l WHERE s.ring = l.ring AND s.runner = l.runner
)
SELECT i - 1, i IN (SELECT i FROM locked) FROM live`

// renewAll renews leases in one statement. If the server rejects it, each half is tried by itself.
func (b *ringBatches) renewAll(ctx context.Context, all []*renewal) {
	var clusters, types, runners, tokens, ttls column
	var notes blobs
	var payload []byte
	for _, r := range all {
		clusters.text(r.ring.Cluster)
		types.text(r.ring.Type)
		runners.text(r.seat.Runner)
		tokens.int(int64(r.token))
		ttls.int(r.ttl.Microseconds())
		notes.add(&payload, r.seat.Metadata)
		r.live, r.err = false, nil
	}
	var q script
	var i int
	var renewed bool
	q.add(renewLeases, clusters, types, runners, tokens, ttls, notes.at, notes.size, payload).into(&i, &renewed).each(func() {
		all[i].live = true
		if !renewed {
			all[i].err = errLocked
		}
	})
	err := b.control.run(ctx, &q)
	switch {
	case statementError(err) != "" && len(all) > 1:
		b.renewAll(ctx, all[:len(all)/2])
		b.renewAll(ctx, all[len(all)/2:])
	case err != nil:
		for _, r := range all {
			r.err = err
		}
	}
}

// readAll reads the leases and locks of rings in one statement, and so at one moment.
func (b *ringBatches) readAll(ctx context.Context, tables []*ringcalls.Table) error {
	const read = `
WITH asked AS (
	SELECT a.i - 1 AS i, r.id AS ring
	FROM unnest($1::text[], $2::text[]) WITH ORDINALITY a (cluster, type, i) JOIN rings r USING (cluster, type)
)
SELECT i, t.* FROM asked a, LATERAL (
	SELECT token, runner, note, (extract(epoch FROM until - clock()) * 1000000)::bigint, NULL::bigint FROM seats WHERE ring = a.ring
	UNION ALL
	SELECT token, shard, NULL, term, n FROM locks WHERE ring = a.ring
	OFFSET 0
) t`
	var clusters, types column
	for _, t := range tables {
		clusters.text(t.Ring.Cluster)
		types.text(t.Ring.Type)
	}
	q := indexed()
	q.add(read, clusters, types).raw = func(values [][]byte) error {
		row := textRow{values: values}
		t, token, name := tables[row.int(0)], store.Token(row.int(1)), string(values[2])
		if isLock := values[5] != nil; isLock {
			t.Locks = append(t.Locks, driver.Lock{Shard: name, Token: token, Epoch: epoch(row.int(4), row.int(5))})
		} else {
			seat, left := driver.RingLease{Runner: name, Metadata: row.bytes(3)}, time.Duration(row.int(4))*time.Microsecond
			t.Leases = append(t.Leases, driver.LiveRingLease{RingLease: seat, Token: token, Left: left})
		}
		return row.err
	}
	return b.control.run(ctx, q)
}
