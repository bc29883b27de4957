package sqlite

import (
	"context"

	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/puts"
)

// putMany makes, in one transaction, the puts that have a claimed epoch and the right revision.
func (s *Store) putMany(ctx context.Context, all []*puts.Put) error {
	const put = `
INSERT INTO state (shard, key, revision, term, n, value)
SELECT id, ?6, ?7 + 1, term, n, coalesce(?8, x'') FROM shards s
WHERE cluster = ?1 AND type = ?2 AND shard = ?3 AND term = ?4 AND n = ?5
	AND ?7 = coalesce((SELECT revision FROM state WHERE shard = s.id AND key = ?6), deleted)
ON CONFLICT (shard, key) DO UPDATE
	SET revision = excluded.revision, term = excluded.term, n = excluded.n, value = excluded.value`
	return s.session(ctx, "put", driver.TypeID{}, false, func(q *session) {
		for _, p := range all {
			shard, epoch := p.Tenure.Shard, p.Tenure.Epoch
			p.Done = q.exec(put, shard.Cluster, shard.Type, shard.ID, int64(epoch.Term), int64(epoch.N), p.Key, int64(p.At), p.Value) > 0
		}
	})
}
