package sqlite

import (
	"context"

	"github.com/troupe-go/troupe/store/driver"
)

var _ driver.Cutter = (*Store)(nil)

// CutPositions implements [driver.Cutter].
func (s *Store) CutPositions(ctx context.Context, r driver.TypeID) (all []driver.Offset, err error) {
	err = s.session(ctx, "read the last positions of", r, true, func(q *session) {
		var o driver.Offset
		all = collect(q, `SELECT shard, position FROM shards WHERE cluster = ?1 AND type = ?2 AND position > 0`,
			[]any{r.Cluster, r.Type}, &o, &o.Shard, &o.Head)
	})
	return all, err
}
