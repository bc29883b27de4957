package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/puts"
)

// A fenced is a transaction that may write to a shard.
type fenced struct {
	*session
	shard int64 // its id
	fence driver.Fence
}

// fenced runs f in a transaction in which the tenure's epoch is the shard's. The
// file's lock, which the transaction has, keeps it so. What is no refusal is unknown.
func (s *Store) fenced(ctx context.Context, what string, t driver.Ownership, f func(fenced)) error {
	const (
		enter = `INSERT INTO shards (cluster, type, shard, term, n, deleted) VALUES (?1, ?2, ?3, 0, 0, 0) ON CONFLICT DO NOTHING`
		look  = `SELECT id, term, n, deleted FROM shards WHERE cluster = ?1 AND type = ?2 AND shard = ?3`
		claim = `UPDATE shards SET term = ?2, n = ?3 WHERE id = ?1`
	)
	leave, err := s.lineUp(ctx, what, t.Shard)
	if err != nil {
		return err
	}
	defer leave()
	err = s.transact(ctx, false, func(q *session) {
		name := []any{t.Shard.Cluster, t.Shard.Type, t.Shard.ID}
		q.exec(enter, name...)
		var shard int64
		var before driver.Fence
		q.row(look, name, &shard, &before.Epoch.Term, &before.Epoch.N, &before.Deleted)
		fence, err := before.Admit(t)
		q.fail(err)
		if fence != before {
			q.exec(claim, shard, int64(t.Epoch.Term), int64(t.Epoch.N))
		}
		f(fenced{q, shard, fence})
	})
	return unknownUnlessRefused(what, t.Shard.String(), err)
}

// lineUp waits until no other call for an entity's state has the connection or is
// next to have it.
func (s *Store) lineUp(ctx context.Context, what string, shard driver.Shard) (leave func(), err error) {
	select {
	case s.state <- struct{}{}:
		return func() { <-s.state }, nil
	case <-ctx.Done():
		return nil, unknown(what, shard.String(), context.Cause(ctx))
	}
}

// entry reads what is under a key.
func (w fenced) entry(key string) driver.Entry {
	const look = `SELECT key, revision, term, n, value FROM state WHERE shard = ?1 AND key = ?2`
	e := w.fence.Absent(key)
	w.optionalRow(look, []any{w.shard, key}, entryFields(&e)...)
	return e
}

// Claim implements [driver.State].
func (s *Store) Claim(ctx context.Context, t driver.Ownership) error {
	if err := driver.CheckClaim(t); err != nil {
		return err
	}
	return s.fenced(ctx, "claim", t, func(fenced) {})
}

// Put implements [driver.State].
func (s *Store) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	if err := driver.CheckWrite(t, key, value); err != nil {
		return 0, err
	}
	return s.puts.Do(ctx, puts.Put{Tenure: t, Key: key, At: at, Value: value}, func() (store.Revision, error) {
		return s.putOne(ctx, t, key, at, value)
	})
}

func (s *Store) putOne(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	const put = `
INSERT INTO state (shard, key, revision, term, n, value) VALUES (?1, ?2, ?3, ?4, ?5, coalesce(?6, x''))
ON CONFLICT (shard, key) DO UPDATE
	SET revision = excluded.revision, term = excluded.term, n = excluded.n, value = excluded.value`
	var e driver.Entry
	err := s.fenced(ctx, "put to", t, func(w fenced) {
		var err error
		e, err = w.fence.Put(t, w.entry(key), at, value)
		w.fail(err)
		w.exec(put, w.shard, key, int64(e.Revision), int64(e.Epoch.Term), int64(e.Epoch.N), e.Value)
	})
	if err != nil {
		return 0, err
	}
	return e.Revision, nil
}

// Delete implements [driver.State].
func (s *Store) Delete(ctx context.Context, t driver.Ownership, key string, at store.Revision) (store.Revision, error) {
	if err := driver.CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	const (
		remove = `DELETE FROM state WHERE shard = ?1 AND key = ?2`
		rise   = `UPDATE shards SET deleted = ?2 WHERE id = ?1`
	)
	var fence driver.Fence
	err := s.fenced(ctx, "delete from", t, func(w fenced) {
		var err error
		fence, err = w.fence.Delete(t, w.entry(key), at)
		w.fail(err)
		if fence != w.fence {
			w.exec(remove, w.shard, key)
			w.exec(rise, w.shard, int64(fence.Deleted))
		}
	})
	if err != nil {
		return 0, err
	}
	return fence.Deleted, nil
}

// Get implements [driver.State].
func (s *Store) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if err := driver.CheckRead(shard, key); err != nil {
		return driver.Entry{}, err
	}
	const get = `
SELECT coalesce(v.revision, s.deleted), coalesce(v.term, 0), coalesce(v.n, 0), v.value
FROM shards s LEFT JOIN state v ON v.shard = s.id AND v.key = ?4
WHERE s.cluster = ?1 AND s.type = ?2 AND s.shard = ?3`
	e := driver.Entry{Key: key}
	leave, err := s.lineUp(ctx, "get from", shard)
	if err != nil {
		return driver.Entry{}, err
	}
	defer leave()
	err = s.db.QueryRowContext(ctx, get, shard.Cluster, shard.Type, shard.ID, key).Scan(&e.Revision, &e.Epoch.Term, &e.Epoch.N, &e.Value)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return driver.Entry{}, unknown("get from", shard.String(), err)
	}
	return e, nil
}

// List implements [driver.State].
func (s *Store) List(ctx context.Context, shard driver.Shard, after string, limit int) ([]driver.Entry, error) {
	if err := driver.CheckList(shard, after, limit); err != nil {
		return nil, err
	}
	const list = `
SELECT v.key, v.revision, v.term, v.n, v.value
FROM state v JOIN shards s ON s.id = v.shard
WHERE s.cluster = ?1 AND s.type = ?2 AND s.shard = ?3 AND v.key > ?4
ORDER BY v.key LIMIT ?5`
	leave, err := s.lineUp(ctx, "list", shard)
	if err != nil {
		return nil, err
	}
	defer leave()
	rows, err := s.db.QueryContext(ctx, list, shard.Cluster, shard.Type, shard.ID, after, limit)
	if err != nil {
		return nil, unknown("list", shard.String(), err)
	}
	defer rows.Close()
	var page []driver.Entry
	for size := 0; size < driver.PageBytes && rows.Next(); {
		var e driver.Entry
		if err := rows.Scan(entryFields(&e)...); err != nil {
			return nil, unknown("list", shard.String(), err)
		}
		page = append(page, e)
		size += len(e.Value)
	}
	if err := rows.Err(); err != nil {
		return nil, unknown("list", shard.String(), err)
	}
	return page, nil
}

// entryFields returns the destinations for the columns key, revision, term, n and value.
func entryFields(e *driver.Entry) []any {
	return []any{&e.Key, &e.Revision, &e.Epoch.Term, &e.Epoch.N, &e.Value}
}

func epoch(term, n int64) driver.Epoch { return driver.Epoch{Term: uint64(term), N: uint64(n)} }

// SampleKeys implements [driver.State].
func (s *Store) SampleKeys(ctx context.Context, r driver.TypeID, after string) ([]driver.ShardKey, error) {
	if err := driver.CheckTypeID(r); err != nil {
		return nil, err
	}
	const query = `
SELECT s.shard, v.key FROM shards s CROSS JOIN state v
WHERE s.cluster = ?1 AND s.type = ?2 AND v.shard = s.id
	AND v.key IN (SELECT key FROM state WHERE shard = s.id AND key > ?3 ORDER BY key LIMIT ?4)
LIMIT ?5`
	var k driver.ShardKey
	sample, err := allRows(ctx, s.db, query, []any{r.Cluster, r.Type, after, driver.SamplePerShard, driver.MaxSample}, &k, &k.Shard, &k.Key)
	return sample, unknown("sample keys of", r.String(), err)
}
