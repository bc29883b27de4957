package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/ringcalls"
)

// A ringChange is one call that changes a ring.
type ringChange struct {
	apply func(*session)
	err   error
}

// maxRingChanges bounds the calls and their shards in one transaction.
const maxRingChanges = 1000

// changeRings applies changes in one transaction. One that fails is rolled back alone.
func (s *Store) changeRings(ctx context.Context, changes []*ringChange) {
	err := s.transact(ctx, false, func(q *session) {
		for _, c := range changes {
			q.exec(`SAVEPOINT change`)
			if q.err != nil {
				return
			}
			c.apply(q)
			c.err, q.err = q.err, nil
			if c.err != nil {
				q.exec(`ROLLBACK TO change`)
			}
			q.exec(`RELEASE change`)
			if q.err != nil {
				q.err = errors.Join(q.err, c.err) // an error such as a full disk ends the transaction
				return
			}
		}
	})
	for _, c := range changes {
		if err != nil {
			c.err = err
		}
	}
}

// readRings reads the leases and locks of rings in one statement, and so at one moment.
func (s *Store) readRings(ctx context.Context, tables []*ringcalls.Table) error {
	const read = `
WITH asked AS (
	SELECT a.key AS i, r.id AS ring FROM json_each(?1) a JOIN rings r ON r.cluster = a.value ->> 0 AND r.type = a.value ->> 1
)
SELECT i, token, runner, note, ` + left + `, NULL, 0, 0 FROM asked JOIN seats USING (ring)
UNION ALL
SELECT i, token, '', NULL, 0, shard, term, n FROM asked JOIN locks USING (ring)`
	names := make([][2]string, len(tables))
	for i, t := range tables {
		names[i] = [2]string{t.Ring.Cluster, t.Ring.Type}
	}
	asked, err := json.Marshal(names)
	if err != nil {
		return err
	}
	var seat driver.RingLease
	var shard sql.NullString
	var i, token, micros, term, n int64
	return eachRow(ctx, s.db, read, []any{string(asked)}, []any{&i, &token, &seat.Runner, &seat.Metadata, &micros, &shard, &term, &n}, func() error {
		t := tables[i]
		if shard.Valid {
			t.Locks = append(t.Locks, driver.Lock{Shard: shard.String, Token: store.Token(token), Epoch: epoch(term, n)})
		} else {
			t.Leases = append(t.Leases, driver.LiveRingLease{RingLease: seat, Token: store.Token(token), Left: time.Duration(micros) * time.Microsecond})
		}
		return nil
	})
}
