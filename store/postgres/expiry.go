package postgres

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	codeCancelled = "57014" // as by statement_timeout

	// recentExpiry is where a cleanup begins if the deleted results before that are too many for one statement.
	recentExpiry = 10 * time.Minute
)

// A cleanupCursor is where a cleanup goes on. Deleted rows stay in an index while an older transaction is open, and
// each batch would read them all again. So a cleanup starts over only when the oldest transaction has changed. It then
// finds the rows that it has left behind, such as locked ones.
type cleanupCursor struct {
	oldest    string           // the oldest transaction when the current pass began
	inPass    bool             // the last batch was full
	expires   int64            // of results, in Unix microseconds
	positions map[string]int64 // of retained events, by the ID of their shard
}

// cleanupCursors has that of each type's retained events. The zero Ring stands for all results.
type cleanupCursors struct{ byRing syncmap.Map }

// resume returns the cursor for the next batch.
func (all *cleanupCursors) resume(ctx context.Context, db driver.Vacuumed, r driver.TypeID) cleanupCursor {
	stored, _ := all.byRing.Load(r)
	c, _ := stored.(cleanupCursor)
	if c.inPass {
		return c
	}
	oldest, _ := db.OldestTransaction(ctx) // without a name, the cleanup starts over
	if oldest.Name == "" || oldest.Name != c.oldest {
		return cleanupCursor{oldest: oldest.Name}
	}
	return c
}

// ExpireResults implements [driver.Journal].
func (s *Store) ExpireResults(ctx context.Context, limit int) (deleted int, err error) {
	c, q := s.cleanups.resume(ctx, s, driver.TypeID{}), indexed()
	if c.expires == 0 { // these tables have a dead row for each commit since the oldest transaction began
		q.add(`DELETE FROM journal_writers WHERE written < now() - $1`, driver.WriterTTL)
		q.add(`WITH idle AS (DELETE FROM journal_batches WHERE written < now() - $1 RETURNING writer)
DELETE FROM journal_fences WHERE writer = ANY (ARRAY(SELECT writer FROM idle))`, driver.WriterTTL)
	}
	var reached int64
	q.add(`
WITH ready AS (`+keysAreIndexed+`), gone AS (
	DELETE FROM journal_results WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM journal_results WHERE expires >= (SELECT timestamptz 'epoch' + $2 * interval '1 microsecond') AND expires < (SELECT clock())
			AND (TABLE ready)
		ORDER BY expires LIMIT $1 FOR UPDATE SKIP LOCKED))
	RETURNING expires
) SELECT count(*), coalesce(extract(epoch FROM greatest(max(expires), CASE WHEN count(*) < $1 AND (TABLE ready) THEN clock() - interval '10 s' END)) * 1000000, 0)::bigint
FROM gone`, max(limit, 0), c.expires).into(&deleted, &reached)
	err = s.query(ctx, "expire results in", s.schema, q)
	if err == nil {
		c.expires = reached
	} else if hasCode(err, codeCancelled) {
		c.expires = max(c.expires, time.Now().Add(-recentExpiry).UnixMicro())
	}
	c.inPass = err == nil && deleted >= limit
	s.cleanups.byRing.Store(driver.TypeID{}, c)
	return deleted, err
}

// keysAreIndexed must hold before results are deleted. Otherwise the trigger journal_keep_keys would read all messages
// of an entity for each of its results.
const keysAreIndexed = `SELECT count(*) = 2 FROM pg_index
	WHERE indexrelid IN (to_regclass('inbox_messages_key'), to_regclass('inbox_dead_letters_key')) AND indisvalid`

// ReleaseEvents implements [driver.Projections].
func (s *Store) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (deleted int, err error) {
	c, q := s.cleanups.resume(ctx, s, r), indexed()
	positions := map[string]int64{}
	maps.Copy(positions, c.positions)
	after, _ := json.Marshal(positions) // strings and numbers cannot fail
	var shard string
	var position int64
	var rows int
	q.add(`
WITH gone AS (
	DELETE FROM journal_retained WHERE ctid = ANY (ARRAY(
		SELECT e.ctid FROM shards s, LATERAL (
			SELECT ctid FROM journal_retained WHERE shard = s.id AND position > coalesce(((SELECT $4::jsonb) -> s.id::text)::bigint, -1) AND position <= coalesce((
				SELECT min(coalesce(o.position, 0)) FROM projections p LEFT JOIN projection_offsets o ON o.projection = p.id AND o.shard = s.id
				WHERE p.cluster = $1 AND p.type = $2 AND p.mode <> 'retired'), s.position)
			ORDER BY position FOR UPDATE SKIP LOCKED) e
		WHERE s.cluster = $1 AND s.type = $2 AND ($5 OR EXISTS (SELECT FROM journal_retained)) LIMIT $3))
	RETURNING shard, position
) SELECT shard::text, max(position), count(*) FROM gone GROUP BY shard`,
		r.Cluster, r.Type, max(limit, 0), string(after), boolean(len(positions) > 0)).into(&shard, &position, &rows).each(func() {
		positions[shard] = position
		deleted += rows
	})
	if err := s.query(ctx, "release events of", r.String(), q); err != nil {
		return 0, err
	}
	c.positions, c.inPass = positions, deleted >= limit
	s.cleanups.byRing.Store(r, c)
	return deleted, nil
}
