package sqlite

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	pageOfType = ` cluster = ?1 AND type = ?2 AND entity > ?3 ORDER BY entity LIMIT ?4`
	ofEntityS  = ` WHERE entity = s.entity AND type = ?2 AND cluster = ?1`
	snapshotsS = ` FROM journal_snapshots s INDEXED BY journal_snapshots_type WHERE` + pageOfType
	deletedS   = `s.seq = s.origin AND NOT EXISTS (SELECT 1 FROM journal_events` + ofEntityS + ` AND seq > s.seq)`
)

// Entities implements [driver.Journal].
func (s *Store) Entities(ctx context.Context, r driver.TypeID, after string, limit int) (page []driver.Listed, err error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return nil, err
	}
	err = s.session(ctx, "list entities of", r, true, func(q *session) {
		var e driver.Listed
		page = collect(q, `SELECT entity, max(deleted) FROM (
			SELECT * FROM (SELECT entity, CASE WHEN `+deletedS+` THEN 1 ELSE 0 END AS deleted`+snapshotsS+`)
			UNION ALL
			SELECT * FROM (SELECT entity, 0 FROM journal_events INDEXED BY journal_events_first WHERE seq = 1 AND`+pageOfType+`)
		) GROUP BY entity ORDER BY entity LIMIT ?4`, []any{r.Cluster, r.Type, after, limit}, &e, &e.Key, &e.Deleted)
	})
	return page, err
}

// Purge implements [driver.Journal].
func (s *Store) Purge(ctx context.Context, r driver.TypeID, after string, limit int, now time.Time) (next string, purged int, err error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return "", 0, err
	}
	var gone []string
	err = s.session(ctx, "purge entities of", r, false, func(q *session) {
		var key string
		var seq, floor int64 // seq is 0 for an entity that stays
		examined := 0
		q.query(`SELECT entity, CASE WHEN `+deletedS+` AND s.data <= ?5
			AND NOT EXISTS (SELECT 1 FROM journal_results`+ofEntityS+` AND key <> ?6)
			AND (SELECT 1 FROM journal_events`+ofEntityS+` LIMIT 1 OFFSET ?7) IS NULL THEN s.seq ELSE 0 END
			FROM journal_snapshots s INDEXED BY journal_snapshots_deleted WHERE seq = origin AND data < x'ff' AND`+pageOfType,
			[]any{r.Cluster, r.Type, after, limit, driver.PurgeTime(now), driver.IDResult, driver.MaxPurgedEvents}, []any{&key, &seq}, func() bool {
				if examined++; seq > 0 {
					gone, floor = append(gone, key), max(floor, seq)
				}
				return true
			})
		if examined == limit {
			next = key
		}
		for _, key := range gone {
			for _, table := range [...]string{"journal_snapshots", "journal_events", "journal_results"} {
				q.exec(`DELETE FROM `+table+ofEntity, r.Cluster, r.Type, key)
			}
		}
		if floor > 0 {
			q.exec(`INSERT INTO journal_floors VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET seq = max(seq, ?3)`, r.Cluster, r.Type, floor)
		}
	})
	return next, len(gone), err
}
