package sqlite

import (
	"context"

	"github.com/troupe-go/troupe/store"
)

var _ store.Cutter = (*Store)(nil)

// CutPositions implements [store.Cutter].
func (s *Store) CutPositions(ctx context.Context, r store.Ring) (all []store.Offset, err error) {
	err = s.session(ctx, "read the last positions of", r, true, func(q *session) {
		var o store.Offset
		all = collect(q, `SELECT shard, position FROM shards WHERE cluster = ?1 AND type = ?2 AND position > 0`,
			[]any{r.Cluster, r.Type}, &o, &o.Shard, &o.Head)
	})
	return all, err
}
