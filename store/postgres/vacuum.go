package postgres

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

var _ driver.Vacuumed = (*Store)(nil)

// OldestTransaction implements [driver.Vacuumed]. It considers the sessions and prepared
// transactions of this database, and the feedback of standbys. The server reveals when another
// role's transaction began only to members of pg_read_all_stats.
func (s *Store) OldestTransaction(ctx context.Context) (oldest driver.OldTransaction, err error) {
	q := script{replication: unconfirmed}
	var age *int64
	q.add(`
SELECT name, (extract(epoch FROM clock_timestamp() - began) * 1000000)::bigint FROM (
	SELECT format('process %s (role %s, application %L, transaction horizon %s)',
			pid, usename, application_name, coalesce(backend_xid, backend_xmin)),
		xact_start, greatest(age(backend_xid), age(backend_xmin))
	FROM pg_stat_activity
	WHERE (datname = current_database() OR datname IS NULL) AND usename IS NOT NULL AND pid <> pg_backend_pid()
		AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
	UNION ALL
	SELECT format('prepared transaction %L', gid), prepared, age(transaction) FROM pg_prepared_xacts WHERE database = current_database()
) t(name, began, behind) WHERE behind IS NOT NULL ORDER BY behind DESC, began, name LIMIT 1`).into(&oldest.Name, &age)
	if err = s.query(ctx, "find the oldest transaction beside", s.schema, &q); age != nil {
		oldest.Began = time.Now().Add(-time.Duration(*age) * time.Microsecond)
	}
	return oldest, err
}
