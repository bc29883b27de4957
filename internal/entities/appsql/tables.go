package appsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// schemaLock precedes an application's statements. PostgreSQL runs one query with several statements
// as a transaction that needs no further message, so a node that freezes keeps no lock. The isolation
// level lets the statements see the rows that the previous holder has committed. Every release must
// use the same key, which is "troupe.t" in ASCII.
const schemaLock = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(x'74726f7570652e74'::bigint);`

// When a schema with the role's name appears, "$user" on the default search path makes it the place for new tables. CREATE TABLE
// IF NOT EXISTS then makes an empty copy of a table in public. These two enclose an application's statements, and undo them if
// they have hidden a table that the role could use. A path without "$user" was chosen on purpose, as for a tenant, and may hide.
const (
	recordVisible = `SELECT set_config('troupe.visible', ARRAY(SELECT t.oid FROM pg_namespace n JOIN pg_class t ON t.relnamespace = n.oid
	WHERE current_schema() = current_user AND current_setting('search_path') LIKE '%$user%' AND n.nspname = ANY ((current_schemas(false))[2:])
		AND t.relkind IN ('r', 'p', 'v', 'm', 'f') AND pg_table_is_visible(t.oid) AND has_table_privilege(t.oid, 'SELECT, INSERT'))::text, true);`
	// The line break ends a comment.
	refuseHiding = "\n;" + `DO $troupe$ DECLARE
	hidden text := (SELECT string_agg(t.oid::regclass::text, ', ') FROM pg_class t JOIN pg_class hider USING (relname)
		WHERE t.oid = ANY (nullif(current_setting('troupe.visible'), '')::oid[]) AND hider.oid <> t.oid
			AND hider.relnamespace = to_regnamespace(quote_ident(current_user)));
BEGIN
	IF hidden IS NOT NULL THEN
		RAISE 'a new table in schema % would hide %, because the search_path is %: set a search_path without "$user" that begins with the schema of your tables',
			current_user, hidden, current_setting('search_path');
	END IF;
END $troupe$`
)

// CreateTables implements app.CreateTables.
func CreateTables(ctx context.Context, pool *sql.DB, statements string) error {
	if pool == nil {
		return errors.New("create the tables: the database is nil")
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, Timeout)
		defer cancel()
	}
	err := Repeat(ctx, func() error {
		db, err := identify(ctx, pool)
		if err != nil {
			return err
		}
		if !db.Postgres { // SQLite has one writer, and Repeat waits for it
			return db.transact(ctx, statements)
		}
		_, err = db.ExecContext(ctx, schemaLock+recordVisible+statements+refuseHiding)
		return err
	})
	if err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	return nil
}
