package pgtables

import (
	"context"
	"database/sql"
	"fmt"
	"hash/crc32"
)

// OwnTables tells an operator how to separate two services that have found the same table.
const OwnTables = `to give this service its own tables, execute the output of "troupe migrate --print --schema NAME" ` +
	`with only that schema on the search_path, and put it first on the search_path of the pool`

// A Binding describes a row that records which store a cluster's rows in a table belong to. Those rows have only
// the cluster's name, which the stores in two schemas may both use.
type Binding struct {
	Table      string
	Key, Value string // the names of a text column and a bigint column
	Row        string // the values of all columns, with $1 for Key and $2 for Value
}

// Bind records a checksum of the store's schema, and fails if the cluster's row has another. It also works on SQLite.
func (b Binding) Bind(ctx context.Context, db *sql.DB, cluster, storeSchema string) error {
	if storeSchema == "" {
		return nil
	}
	key := "schema of " + cluster // the name of a cluster has no space
	own := int64(crc32.ChecksumIEEE([]byte(storeSchema)))
	if _, err := db.ExecContext(ctx, fmt.Sprintf(`INSERT INTO %s VALUES (%s) ON CONFLICT DO NOTHING`, b.Table, b.Row), key, own); err != nil {
		return err
	}
	var recorded int64
	err := db.QueryRowContext(ctx, fmt.Sprintf(`SELECT %s FROM %s WHERE %s = $1`, b.Value, b.Table, b.Key), key).Scan(&recorded)
	if err != nil || recorded == own {
		return err
	}
	return fmt.Errorf("%s belongs to a cluster %q whose store is not in schema %q: %s; if the store has moved, delete the row where %s = '%s'",
		b.Table, cluster, storeSchema, OwnTables, b.Key, key)
}

// outboxGuard adds a trigger that refuses a message if the session names another schema than the relay's store has.
// The server must check that, because a sender needs no node. Sessions that name no schema do not call the function.
const outboxGuard = `
IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = to_regclass('troupe_outbox') AND tgname = 'troupe_outbox_guard') THEN
	CREATE OR REPLACE FUNCTION troupe_outbox_guard() RETURNS trigger LANGUAGE plpgsql AS $guard$
	DECLARE
		bound text := (SELECT cluster FROM troupe_outbox_cluster WHERE id = 2);
	BEGIN
		IF bound <> current_setting('troupe.schema') THEN
			RAISE '%.troupe_outbox belongs to the store in schema "%", not "%"', TG_TABLE_SCHEMA, bound, current_setting('troupe.schema');
		END IF;
		RETURN NULL;
	END $guard$;
	CREATE TRIGGER troupe_outbox_guard BEFORE INSERT ON troupe_outbox
		WHEN (current_setting('troupe.schema', true) <> '') EXECUTE FUNCTION troupe_outbox_guard();
END IF`
