package postgres

import (
	"context"

	"github.com/troupe-go/troupe/internal/storage/pgtables"
)

// lastIDs gives [pgtables.CheckSequences] the store's tables. The two large ones are read through indexes that begin
// with the cluster, so the cost does not grow with their rows. Delayed messages are left out until their index is built.
const lastIDs = `SELECT name, CASE WHEN name NOT LIKE 'inbox%' THEN 'SELECT max(id) FROM ' || name ELSE format('
	WITH RECURSIVE c(name) AS (
		SELECT min(cluster) FROM %1$s UNION ALL SELECT (SELECT min(cluster) FROM %1$s AND cluster > name) FROM c WHERE name IS NOT NULL)
	SELECT max((SELECT max(id) FROM %1$s AND cluster = name %2$s)) FROM c', name || ' WHERE ' || indexed, filter) END
FROM (VALUES ('inbox_messages', 'sent <> -1', 'AND due = 0'), ('inbox_dead_letters', 'true', ''),
	((SELECT 'inbox_messages' FROM pg_index WHERE indexrelid = to_regclass('inbox_messages_timed') AND indisvalid), 'due <> 0', ''),
	('shards', '', ''), ('rings', '', ''), ('projections', '', ''), (` + versionTable + `, '', '')) t(name, indexed, filter)`

// checkSequences returns an error if new rows would get IDs below those of stored ones.
func (s *Store) checkSequences(ctx context.Context) error {
	q := script{replication: unconfirmed}
	q.add(`DO $1`, literal(pgtables.CheckSequences(lastIDs)))
	return s.control.run(ctx, &q)
}
