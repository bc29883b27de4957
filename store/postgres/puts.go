package postgres

import (
	"context"

	"github.com/troupe-go/troupe/store/internal/puts"
)

// putMany is putOwned for a batch. It skips locked shards, so one shard cannot delay the others.
// Every writer of state locks the shard, and the revision is checked again on the locked row.
func (s *Store) putMany(ctx context.Context, all []*puts.Put) error {
	var (
		cluster, typ, shard, term, n, key, at column
		values                                blobs
		payload                               []byte
		i                                     int
	)
	for _, p := range all {
		cluster.text(p.Tenure.Shard.Cluster)
		typ.text(p.Tenure.Shard.Type)
		shard.text(p.Tenure.Shard.ID)
		term.int(int64(p.Tenure.Epoch.Term))
		n.int(int64(p.Tenure.Epoch.N))
		key.text(p.Key)
		at.int(int64(p.At))
		values.add(&payload, p.Value)
	}
	list := newFragment(`unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::bigint[], $6::text[], $7::bigint[], $8::int[], $9::int[])`,
		cluster, typ, shard, term, n, key, at, values.at, values.size)
	q := indexed()
	q.add(`
WITH owned AS (
	SELECT p.*, s.id FROM $1 WITH ORDINALITY p(cluster, type, shard, term, n, key, at, start, size, i), LATERAL (
		SELECT id, deleted FROM shards
		WHERE cluster = p.cluster AND type = p.type AND shard = p.shard AND term = p.term AND n = p.n
		FOR UPDATE SKIP LOCKED) s
	WHERE p.at = coalesce((SELECT revision FROM state WHERE shard = s.id AND key = p.key), s.deleted)
		AND s.deleted = (SELECT deleted FROM shards WHERE id = s.id) -- no deletion since the snapshot
), written AS (
	INSERT INTO state AS v (shard, key, revision, term, n, value)
	SELECT id, key, at + 1, term, n, substr($2, start, size) FROM owned
	ON CONFLICT (shard, key) DO UPDATE
		SET revision = excluded.revision, term = excluded.term, n = excluded.n, value = excluded.value
		WHERE v.revision + 1 = excluded.revision
	RETURNING shard, key
)
SELECT i FROM owned WHERE ((id, key) IN (SELECT * FROM written)) IS TRUE`, list, payload).
		into(&i).each(func() { all[i-1].Done = true })
	return s.query(ctx, "put to", s.schema, q)
}
