package postgres

import (
	"context"

	"github.com/troupe-go/troupe/store/driver"
)

var _ driver.Cutter = (*Store)(nil)

// CutPositions implements [driver.Cutter]. It raises each shard's floor to its last position. Otherwise
// the deletion of a shard's last event would do that, and the entities' new owners would lock rows of
// each other's shards in any order, and deadlock.
func (s *Store) CutPositions(ctx context.Context, r driver.TypeID) (all []driver.Offset, err error) {
	var o driver.Offset
	q := indexed()
	q.add(`UPDATE shards s SET position_floor = `+headOfS+` WHERE cluster = $1 AND type = $2 AND position_floor < `+headOfS, r.Cluster, r.Type)
	q.add(`SELECT shard, position_floor FROM shards WHERE cluster = $1 AND type = $2 AND position_floor > 0`, r.Cluster, r.Type).
		into(&o.Shard, &o.Head).each(func() { all = append(all, o) })
	err = s.query(ctx, "cut the positions of", r.String(), q)
	return all, err
}
