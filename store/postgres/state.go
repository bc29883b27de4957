package postgres

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/puts"
)

// The statements of a write share their arguments: $1 to $3 name the shard, $4 and $5 are the
// epoch, $6 is the key, $7 the expected revision and $8 the value. SQL applies the rules of
// [driver.Fence] and returns what it found, from which the Fence derives the caller's result.
const (
	// lockShard creates the shard's row or locks it: ON CONFLICT locks a row even when its
	// condition is false. A claim thus waits for earlier writes, and later reads see them.
	lockShard = `
INSERT INTO shards (cluster, type, shard, term, n, deleted) VALUES ($1, $2, $3, 0, 0, 0)
ON CONFLICT (cluster, type, shard) DO UPDATE SET n = 0 WHERE false`

	withFound = `
WITH f AS (
	SELECT s.id, s.term, s.n, s.deleted, (s.term, s.n) <= ($4, $5) AS admitted,
		coalesce(v.revision, s.deleted) AS revision, v.term AS vterm, v.n AS vn, v.value AS stored, $8 AS value
	FROM shards s LEFT JOIN state v ON v.shard = s.id AND v.key = $6
	WHERE s.cluster = $1 AND s.type = $2 AND s.shard = $3
), `
	selectFound = `
SELECT term, n, deleted, revision, coalesce(vterm, 0), coalesce(vn, 0), (stored = value) IS TRUE FROM f`
)

// write locks the tenure's shard and runs changes, a list of CTEs over the row f of withFound. It
// returns the admitted fence and the entry as they were before. The entry's value is not
// transferred: it only equals value if the stored one does.
func (s *Store) write(ctx context.Context, what, changes string, t driver.Ownership, key string, at store.Revision, value []byte) (driver.Fence, driver.Entry, error) {
	var (
		q    script
		f    driver.Fence
		e    = driver.Entry{Key: key}
		same bool
	)
	args := append(tenureArgs(t), key, int64(at), value)
	q.add(lockShard, args...)
	q.add(withFound+changes+selectFound, args...).
		into(&f.Epoch.Term, &f.Epoch.N, &f.Deleted, &e.Revision, &e.Epoch.Term, &e.Epoch.N, &same)
	if err := s.data.run(ctx, &q); err != nil {
		return f, e, unknown(what, t.Shard.String(), err)
	}
	if same {
		e.Value = value
	} else if len(value) == 0 {
		e.Value = []byte{0}
	}
	f, err := f.Admit(t)
	return f, e, err
}

func tenureArgs(t driver.Ownership) []any {
	return []any{t.Shard.Cluster, t.Shard.Type, t.Shard.ID, int64(t.Epoch.Term), int64(t.Epoch.N)}
}

// Claim implements [driver.State].
func (s *Store) Claim(ctx context.Context, t driver.Ownership) error {
	if err := driver.CheckClaim(t); err != nil {
		return err
	}
	const claimAlone = `
INSERT INTO shards AS s (cluster, type, shard, term, n, deleted) VALUES ($1, $2, $3, $4, $5, 0)
ON CONFLICT (cluster, type, shard) DO UPDATE
	SET term = greatest(s.term, $4), n = CASE WHEN (s.term, s.n) < ($4, $5) THEN $5 ELSE s.n END
RETURNING term, n`
	one := &claim{Ownership: t}
	err := s.shared.do(ctx, &s.shared.claims, &batch.Call{Item: one, Rows: 1}, func() error {
		var q script
		q.add(claimAlone, tenureArgs(t)...).into(&one.fence.Epoch.Term, &one.fence.Epoch.N)
		return s.data.run(ctx, &q)
	})
	if err != nil {
		return unknown("claim", t.Shard.String(), err)
	}
	_, err = one.fence.Admit(t)
	return err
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
	if done, err := s.putOwned(ctx, t, key, at, value); err != nil {
		return 0, unknown("put to", t.Shard.String(), err)
	} else if done {
		return at + 1, nil
	}
	const put = `
claimed AS (
	UPDATE shards SET term = $4, n = $5
	WHERE id = (SELECT id FROM f WHERE (term, n) < ($4, $5) AND revision = $7)
), written AS (
	INSERT INTO state (shard, key, revision, term, n, value)
	SELECT id, $6, revision + 1, $4, $5, value FROM f WHERE admitted AND revision = $7
	ON CONFLICT (shard, key) DO UPDATE
		SET revision = excluded.revision, term = excluded.term, n = excluded.n, value = excluded.value
)`
	fence, e, err := s.write(ctx, "put to", put, t, key, at, value)
	if err != nil {
		return 0, err
	}
	e, err = fence.Put(t, e, at, value)
	return e.Revision, err
}

// putOwned handles the usual Put, in a claimed shard and at the right revision, with a statement
// that is much cheaper to plan. If it reports false, it has changed nothing.
func (s *Store) putOwned(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (bool, error) {
	const owned = ` FROM shards WHERE cluster = $1 AND type = $2 AND shard = $3 AND term = $4 AND n = $5`
	sql := `
UPDATE state SET revision = revision + 1, term = $4, n = $5, value = $8
WHERE shard = (SELECT id` + owned + ` FOR UPDATE) AND key = $6 AND revision = $7`
	if at == 0 {
		sql = `
INSERT INTO state (shard, key, revision, term, n, value)
SELECT id, $6, 1, $4, $5, $8` + owned + ` AND deleted = 0 FOR UPDATE
ON CONFLICT DO NOTHING`
	}
	var q script
	written := q.add(sql, append(tenureArgs(t), key, int64(at), value)...)
	err := s.data.run(ctx, &q)
	return written.rows > 0, err
}

// Delete implements [driver.State].
func (s *Store) Delete(ctx context.Context, t driver.Ownership, key string, at store.Revision) (store.Revision, error) {
	if err := driver.CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	const remove = `
claimed AS (
	UPDATE shards s SET term = $4, n = $5,
		deleted = CASE WHEN f.stored IS NULL THEN f.deleted ELSE greatest(f.deleted, f.revision) + 1 END
	FROM f WHERE s.id = f.id AND f.admitted AND (f.stored IS NULL OR f.revision = $7)
), removed AS (
	DELETE FROM state WHERE shard = (SELECT id FROM f WHERE admitted AND revision = $7) AND key = $6
)`
	fence, e, err := s.write(ctx, "delete from", remove, t, key, at, nil)
	if err == nil {
		fence, err = fence.Delete(t, e, at)
	}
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
	var e driver.Entry
	err := s.shared.read(ctx, shard.Cluster, batch.Kind{Work: "value", Type: shard.Type}, 1, func(all *questions) { all.shardKey(shard, key, &e) })
	if err != nil {
		return driver.Entry{}, unknown("get from", shard.String(), err)
	}
	return e, nil
}

// List implements [driver.State].
func (s *Store) List(ctx context.Context, shard driver.Shard, after string, limit int) ([]driver.Entry, error) {
	if err := driver.CheckList(shard, after, limit); err != nil {
		return nil, err
	}
	// The server adds up the sizes, so that it sends no more than is read. With a join in place of
	// the subquery it would sort the whole shard.
	const list = `
SELECT key, revision, term, n, value
FROM (
	SELECT v.*, sum(octet_length(v.value)) OVER (ORDER BY v.key) - octet_length(v.value) AS before
	FROM (
		SELECT * FROM state
		WHERE shard = (SELECT id FROM shards WHERE cluster = $1 AND type = $2 AND shard = $3) AND key > $4
		ORDER BY key LIMIT $5
	) v
) v
WHERE before < $6
ORDER BY key`
	var (
		q    = indexed()
		page []driver.Entry
		e    driver.Entry
	)
	q.add(list, shard.Cluster, shard.Type, shard.ID, after, limit, driver.PageBytes).
		into(&e.Key, &e.Revision, &e.Epoch.Term, &e.Epoch.N, &e.Value).each(func() { page = append(page, e) })
	if err := s.data.run(ctx, q); err != nil {
		return nil, unknown("list", shard.String(), err)
	}
	return page, nil
}

// SampleKeys implements [driver.State].
func (s *Store) SampleKeys(ctx context.Context, r driver.TypeID, after string) ([]driver.ShardKey, error) {
	if err := driver.CheckTypeID(r); err != nil {
		return nil, err
	}
	const query = `
SELECT s.shard, v.key
FROM shards s, LATERAL (SELECT key FROM state WHERE shard = s.id AND key > $3 ORDER BY key LIMIT $4) v
WHERE s.cluster = $1 AND s.type = $2
LIMIT $5`
	var (
		q      script
		sample []driver.ShardKey
		k      driver.ShardKey
	)
	q.add(query, r.Cluster, r.Type, after, driver.SamplePerShard, driver.MaxSample).
		into(&k.Shard, &k.Key).each(func() { sample = append(sample, k) })
	if err := s.data.run(ctx, &q); err != nil {
		return nil, unknown("sample keys of", r.String(), err)
	}
	return sample, nil
}

func epoch(term, n int64) driver.Epoch { return driver.Epoch{Term: uint64(term), N: uint64(n)} }
