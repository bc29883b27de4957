package sqlite

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// updateProjection runs a transaction that returns how many projections it matched.
func (s *Store) updateProjection(ctx context.Context, id driver.ProjectionID, update func(*session) int64) error {
	if err := id.Check(); err != nil {
		return err
	}
	return s.session(ctx, "update projection", driver.TypeID{Cluster: id.Cluster, Type: id.Name}, false, func(q *session) {
		if update(q) == 0 && q.err == nil {
			q.err = id.Conflict()
		}
	})
}

// RegisterProjection implements [driver.Projections].
func (s *Store) RegisterProjection(ctx context.Context, p driver.Projection) error {
	return s.updateProjection(ctx, p.ProjectionID, func(q *session) int64 {
		return q.exec(`INSERT INTO projections (cluster, name, type, workers) VALUES (?1, ?2, ?3, ?4)
			ON CONFLICT DO UPDATE SET mode = replace(mode, 'retired', 'running') WHERE type = ?3 AND workers = ?4`,
			p.Cluster, p.Name, p.Type, p.Workers)
	})
}

// SetProjectionMode implements [driver.Projections].
func (s *Store) SetProjectionMode(ctx context.Context, id driver.ProjectionID, mode driver.ProjectionMode) error {
	return s.updateProjection(ctx, id, func(q *session) int64 {
		return q.exec(`UPDATE projections SET mode = ? WHERE cluster = ? AND name = ?`, string(mode), id.Cluster, id.Name)
	})
}

// RewindProjection implements [driver.Projections].
func (s *Store) RewindProjection(ctx context.Context, id driver.ProjectionID) error {
	return s.updateProjection(ctx, id, func(q *session) int64 {
		q.exec(`DELETE FROM projection_offsets WHERE projection = (SELECT id FROM projections WHERE cluster = ? AND name = ?)`, id.Cluster, id.Name)
		return q.exec(`UPDATE projections SET generation = generation + 1, resetting = 1 WHERE cluster = ? AND name = ?`, id.Cluster, id.Name)
	})
}

// SaveOffsets implements [driver.Projections].
func (s *Store) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	return s.updateProjection(ctx, c.ProjectionID, func(q *session) int64 {
		for _, o := range c.Offsets {
			if hasLostEvent(q, c, o) {
				return 0
			}
			q.exec(`INSERT OR REPLACE INTO projection_offsets SELECT p.id, s.id, ?, ? FROM projections p JOIN shards s USING (cluster, type)
				WHERE p.cluster = ? AND p.name = ? AND s.shard = ?`, o.Position, o.Failure, c.Cluster, c.Name, o.Shard)
		}
		w := c.Worker
		return q.exec(`UPDATE projections SET resetting = 0 WHERE cluster = ? AND name = ? AND generation = ?
			AND EXISTS (SELECT 1 FROM shards WHERE cluster = ? AND type = ? AND shard = ? AND term = ? AND n = ?)`,
			c.Cluster, c.Name, c.Generation, w.Shard.Cluster, w.Shard.Type, w.Shard.ID, int64(w.Epoch.Term), int64(w.Epoch.N))
	})
}

// hasLostEvent reports whether an offset contradicts [driver.Checkpoint.Times].
func hasLostEvent(q *session, c driver.Checkpoint, o driver.Offset) bool {
	const there = ` WHERE shard = s.id AND position = ?4`
	handled := int64(c.Times[o.Shard])
	if handled == 0 {
		return false
	}
	var stored int64
	q.query(`SELECT coalesce((SELECT written FROM journal_events`+there+`), (SELECT written FROM journal_retained`+there+`), ?5)
		FROM projections p JOIN shards s USING (cluster, type) WHERE p.cluster = ?1 AND p.name = ?2 AND s.shard = ?3 AND s.position >= ?4`,
		[]any{c.Cluster, c.Name, o.Shard, o.Position, handled}, []any{&stored}, nil)
	return stored != handled
}

const projectionOffsets = ` FROM projections p
	LEFT JOIN shards s ON s.cluster = p.cluster AND s.type = p.type AND s.position > 0
	LEFT JOIN projection_offsets o ON o.projection = p.id AND o.shard = s.id WHERE p.cluster = ?1`

// Offsets implements [driver.Projections].
func (s *Store) Offsets(ctx context.Context, id driver.ProjectionID) (all []driver.Offset, err error) {
	err = s.session(ctx, "read offsets of", driver.TypeID{Cluster: id.Cluster, Type: id.Name}, true, func(q *session) {
		var o driver.Offset
		all = collect(q, `SELECT s.shard, coalesce(o.position, 0), s.position, coalesce(o.failure, '')`+projectionOffsets+` AND p.name = ?2 AND s.id NOT NULL`,
			[]any{id.Cluster, id.Name}, &o, &o.Shard, &o.Position, &o.Head, &o.Failure)
	})
	return all, err
}

// eventsAfter selects a shard's events in order, including retained ones. Its arguments are SQL.
func eventsAfter(columns, shard, position string) string {
	where := ` WHERE shard = ` + shard + ` AND position > ` + position
	return `SELECT ` + columns + ` FROM journal_events` + where + ` UNION ALL SELECT ` + columns + ` FROM journal_retained` + where + ` ORDER BY position`
}

// ListProjections implements [driver.Projections].
func (s *Store) ListProjections(ctx context.Context, cluster string) (all []driver.ProjectionState, err error) {
	err = s.session(ctx, "list projections of", driver.TypeID{Cluster: cluster}, true, func(q *session) {
		var p driver.ProjectionState
		var lag int64
		q.query(`SELECT p.name, p.type, workers, mode, generation, resetting,
			coalesce(sum(s.position), 0), coalesce(sum(o.position), 0), coalesce(max(o.failure), ''),
			coalesce(?2 - min(CASE WHEN coalesce(o.position, 0) < s.position THEN
				(SELECT written FROM (`+eventsAfter(`position, written`, `s.id`, `coalesce(o.position, 0)`)+` LIMIT 1)) END), 0)`+
			projectionOffsets+` GROUP BY p.name ORDER BY p.name`, []any{cluster, time.Now().UnixMicro()},
			[]any{&p.Name, &p.Type, &p.Workers, &p.Mode, &p.Generation, &p.Resetting, &p.Head, &p.Position, &p.Failure, &lag}, func() bool {
				p.Cluster, p.Lag = cluster, time.Duration(max(lag, 0))*time.Microsecond
				all = append(all, p)
				return true
			})
	})
	return all, err
}

// ReadEvents implements [driver.Projections].
func (s *Store) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	read := eventsAfter(recordColumns+`, entity, position, written`, `(SELECT id FROM shards WHERE cluster = ?1 AND type = ?2 AND shard = ?3)`, `?4`)
	pages, size := make([][]driver.ShardEvent, len(after)), 0
	room := func() bool { return limit > 0 && size < driver.PageBytes }
	return pages, s.session(ctx, "read events of", r, true, func(q *session) {
		var e driver.ShardEvent
		var written int64
		for i := 0; i < len(after) && room(); i++ {
			q.query(read, []any{r.Cluster, r.Type, after[i].Shard, after[i].Position}, recordFields(&e.Record, &e.Entity, &e.Position, &written), func() bool {
				e.Time = time.UnixMicro(written)
				pages[i], size, limit = append(pages[i], e), size+len(e.Data), limit-1
				return room()
			})
		}
	})
}

// EventTimes implements [driver.Witness].
func (s *Store) EventTimes(ctx context.Context, r driver.TypeID, at []driver.Offset) ([]driver.EventTime, error) {
	const there = ` WHERE shard = s.id AND position = ?4`
	times := make([]driver.EventTime, len(at))
	return times, s.session(ctx, "read event times of", r, true, func(q *session) {
		for i, o := range at {
			q.query(`SELECT coalesce((SELECT written FROM journal_events`+there+`), (SELECT written FROM journal_retained`+there+`), ?5)
				FROM shards s WHERE cluster = ?1 AND type = ?2 AND shard = ?3 AND s.position >= ?4`,
				[]any{r.Cluster, r.Type, o.Shard, o.Position, int64(driver.EventDeleted)}, []any{&times[i]}, nil)
		}
	})
}

// ReleaseEvents implements [driver.Projections].
func (s *Store) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (n int, err error) {
	err = s.session(ctx, "release events of", r, false, func(q *session) {
		n = int(q.exec(`DELETE FROM journal_retained WHERE rowid IN (
			SELECT e.rowid FROM shards s CROSS JOIN journal_retained e ON e.shard = s.id AND e.position <= coalesce((
				SELECT min(coalesce(o.position, 0)) FROM projections p LEFT JOIN projection_offsets o ON o.projection = p.id AND o.shard = s.id
				WHERE p.cluster = ?1 AND p.type = ?2 AND p.mode <> 'retired'), s.position)
			WHERE s.cluster = ?1 AND s.type = ?2 LIMIT ?3)`, r.Cluster, r.Type, max(limit, 0)))
	})
	return n, err
}
