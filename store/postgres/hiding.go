package postgres

import (
	"context"
	"log/slog"
)

// PostgreSQL's default search path begins with "$user". A store whose schema has the role's name therefore precedes the
// application's tables, although nobody has put it on the path.

// fromLaterTables selects the relations t that the role may use in the schemas n which follow the schema target on the search
// path. It leaves out a schema with another store, since two services are separated by hiding it.
const fromLaterTables = ` FROM pg_namespace n JOIN pg_class t ON t.relnamespace = n.oid
	WHERE array_position(current_schemas(false), n.nspname) > array_position(current_schemas(false), target)
		AND t.relkind IN ('r', 'p', 'v', 'm', 'f') AND has_table_privilege(t.oid, 'SELECT, INSERT')
		AND (SELECT count(*) FROM pg_class WHERE relnamespace = n.oid AND relname IN ('runners', 'rings', 'seats')) < 3`

// refuseHiding returns the part of migrationBlock that fails if a table of a new store would hide another one.
func refuseHiding() string {
	return `SET LOCAL search_path TO DEFAULT;
		SELECT string_agg(format('%I.%I', n.nspname, t.relname), ', ' ORDER BY t.relname) INTO hidden` + fromLaterTables + `
			AND t.relname = ANY (array_append(` + objects().Tables + `, versions)) AND pg_table_is_visible(t.oid);
		IF hidden IS NOT NULL THEN
			RAISE 'the tables of a new store in schema % would hide %, because the search_path is %: choose another schema, or put it last on that path',
				target, hidden, current_setting('search_path');
		END IF;
		PERFORM set_config('search_path', quote_ident(target), true);`
}

// A hidingRisk describes a table of the application that a CREATE TABLE IF NOT EXISTS would hide. Its zero value is no risk.
type hidingRisk struct{ table, searchPath, remedy string }

func readHidingRisk(ctx context.Context, db pool, schema string) (r hidingRisk, err error) {
	q := script{replication: unconfirmed}
	q.add(`SET LOCAL search_path TO DEFAULT`)
	q.add(`
SELECT later.name, path, format('ALTER ROLE %I SET search_path = %s, %I', target,
	(SELECT string_agg(quote_ident(s), ', ') FROM unnest(current_schemas(false)) s WHERE s <> target), target)
FROM current_setting('search_path') path, current_schema() target,
	LATERAL (SELECT format('%I.%I', n.nspname, t.relname) AS name`+fromLaterTables+` AND t.relkind IN ('r', 'p') LIMIT 1) later
WHERE target = $1::name AND target = current_user AND path LIKE $2`, schema, "%$user%").into(&r.table, &r.searchPath, &r.remedy)
	err = db.run(ctx, &q)
	return r, err
}

func (r hidingRisk) warn(log *slog.Logger) {
	if r.table == "" {
		return
	}
	log.Warn("Troupe's schema precedes the application's tables on the search path, so CREATE TABLE IF NOT EXISTS would hide them",
		slog.String("table", r.table), slog.String("search_path", r.searchPath),
		slog.String("act", "check that none of your tables is in both schemas, and then execute: "+r.remedy))
}
