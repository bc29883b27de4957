package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	// pageOfType selects rows in an order that only the indexes of migration 11 have. With an equal
	// type the planner could choose the primary key, and read the rows of all types.
	pageOfType = ` cluster = $1 AND type >= $2 AND type <= $2 AND entity > $3 ORDER BY type, entity LIMIT $4`
	ofEntityS  = ` WHERE entity = s.entity AND type = $2 AND cluster = $1`
	// unexamined is the condition of the index journal_snapshots_deleted; see migration 20.
	unexamined = ` origin > coalesce(live_origin, 0)`
	// isLive holds for a state, and for the snapshot from which the events of a new life start.
	isLive = ` (seq > origin OR data = decode('ff', 'hex'))`
)

// maxPurgedBytes keeps the rest of an interrupted deletion from making every purge time out.
const maxPurgedBytes = 16 * driver.MaxValue

// Entities implements [driver.Journal]. The server reads the keys from indexes alone, and only the snapshots that may be
// deletions from their table. Merging the keys there would cost it more than reading them.
func (s *Store) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return nil, err
	}
	var keys []string
	deleted := map[string]bool{}
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`
WITH page AS MATERIALIZED (SELECT entity FROM journal_snapshots WHERE`+pageOfType+`)
SELECT entity, false FROM page
UNION ALL
(SELECT entity, false FROM journal_events WHERE seq = 1 AND`+pageOfType+`)
UNION ALL
(SELECT entity, true FROM journal_snapshots s
	WHERE`+unexamined+` AND seq = origin AND (SELECT true FROM journal_events`+ofEntityS+` AND seq > s.seq LIMIT 1) IS NULL
	AND (type, entity) <= ($2, (SELECT max(entity) FROM page)) AND`+pageOfType+`)`, r.Cluster, r.Type, after, limit).raw = func(values [][]byte) error {
		key := string(values[0])
		if string(values[1]) == "t" {
			deleted[key] = true
		} else {
			keys = append(keys, key)
		}
		return nil
	}
	if err := s.query(ctx, "list entities of", r.String(), q); err != nil {
		return nil, err
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	page := slices.Grow([]driver.Listed(nil), len(keys))
	for _, key := range keys[:min(limit, len(keys))] {
		page = append(page, driver.Listed{Key: key, Deleted: deleted[key]})
	}
	return page, nil
}

// Purge implements [driver.Journal]. A commit that creates a deleted entity again writes its snapshot,
// so the lock on that row orders the two.
func (s *Store) Purge(ctx context.Context, r driver.TypeID, after string, limit int, now time.Time) (next string, purged int, err error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return "", 0, err
	}
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`SET LOCAL lock_timeout = '100ms'`)
	var live int
	candidates := pageOfType
	if s.indexes.has("journal_snapshots_deleted") { // without it, one page could read the whole type
		candidates = unexamined + ` AND` + pageOfType
	}
	q.add(`
WITH page AS MATERIALIZED (
	SELECT entity, seq, CASE WHEN seq = origin THEN data <= $5 END AS due,`+unexamined+` AND`+isLive+` AS live
	FROM journal_snapshots WHERE`+candidates+`
), gone AS (
	DELETE FROM journal_snapshots WHERE ctid = ANY (ARRAY(
		SELECT l.ctid FROM (
			SELECT * FROM page s WHERE due
			AND (SELECT true FROM journal_results`+ofEntityS+` AND key <> $6 LIMIT 1) IS NULL
			AND (SELECT true FROM journal_events`+ofEntityS+` AND seq > s.seq LIMIT 1) IS NULL
			AND (SELECT true FROM journal_events`+ofEntityS+` ORDER BY seq OFFSET $7 LIMIT 1) IS NULL
			AND (SELECT coalesce(sum(octet_length(data)), 0) FROM (SELECT data FROM journal_events`+ofEntityS+` LIMIT $7) e) <= $8 OFFSET 0
		) s, LATERAL (SELECT ctid FROM journal_snapshots`+ofEntityS+` AND seq = s.seq AND data <= $5 FOR UPDATE SKIP LOCKED) l))
	RETURNING entity, seq
), ids AS (
	DELETE FROM journal_results WHERE ctid = ANY (ARRAY(
		SELECT e.ctid FROM gone s, LATERAL (SELECT ctid FROM journal_results`+ofEntityS+` AND key = $6 OFFSET 0) e))
), raised AS (
	INSERT INTO journal_floors AS f SELECT $1, $2, max(seq) FROM gone HAVING count(*) > 0
	ON CONFLICT (cluster, type) DO UPDATE SET seq = excluded.seq WHERE f.seq < excluded.seq
) SELECT CASE WHEN count(*) = $4 THEN max(entity) ELSE '' END, (SELECT count(*) FROM gone), count(*) FILTER (WHERE live),
	journal_delete_events(ARRAY(SELECT e.ctid FROM gone s, LATERAL (SELECT ctid FROM journal_events`+ofEntityS+` OFFSET 0) e))
FROM page`,
		r.Cluster, r.Type, after, limit, driver.PurgeTime(now), driver.IDResult, driver.MaxPurgedEvents, maxPurgedBytes).into(&next, &purged, &live)
	err = s.query(ctx, "purge entities of", r.String(), q)
	if err == nil && live > 0 {
		err = s.markLive(ctx, r, candidates, after, limit)
	}
	return next, purged, err
}

// markLive keeps later purges from reading the live entities of a page. It has a transaction of its own and waits for
// no row, so it cannot deadlock with a commit.
func (s *Store) markLive(ctx context.Context, r driver.TypeID, candidates, after string, limit int) error {
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`
UPDATE journal_snapshots SET live_origin = origin WHERE ctid = ANY (ARRAY(
	SELECT l.ctid FROM (SELECT entity FROM journal_snapshots WHERE`+candidates+`) s, LATERAL (
		SELECT ctid FROM journal_snapshots`+ofEntityS+` AND (`+unexamined+` AND`+isLive+`) IS TRUE FOR NO KEY UPDATE SKIP LOCKED) l))`,
		r.Cluster, r.Type, after, limit)
	return s.query(ctx, "mark live entities of", r.String(), q)
}
