package pgtables

// These statements create the tables that Troupe keeps in an application's database. They set no
// privileges, so nodes also use them on SQLite.

// Outbox creates the tables of package outbox.
const Outbox = `CREATE TABLE IF NOT EXISTS troupe_outbox (
	id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, token text NOT NULL UNIQUE,
	type text NOT NULL, entity bytea NOT NULL, method text NOT NULL, argument bytea, caller bytea,
	refusals bigint NOT NULL DEFAULT 0, retry_at bigint, error text);
CREATE INDEX IF NOT EXISTS troupe_outbox_held ON troupe_outbox (retry_at) WHERE retry_at IS NOT NULL;
CREATE TABLE IF NOT EXISTS troupe_outbox_cluster (id bigint PRIMARY KEY, cluster text NOT NULL)`

// Steps creates the tables of package sqlstep. A row of troupe_steps that is not applied records a step's final failure.
// erased is 0, or when the row lost its run, step and result. Every row that was deleted had been erased
// well before its cluster's horizon. Times are Unix microseconds.
const Steps = `CREATE TABLE IF NOT EXISTS troupe_steps (
	key text PRIMARY KEY, attempt bytea NOT NULL, applied boolean NOT NULL, erased bigint NOT NULL,
	cluster text NOT NULL, workflow text NOT NULL, run bytea, step bytea, result bytea);
CREATE INDEX IF NOT EXISTS troupe_steps_erased ON troupe_steps (cluster, erased, key);
CREATE TABLE IF NOT EXISTS troupe_steps_pruned (cluster text PRIMARY KEY, horizon bigint NOT NULL)`

// Offsets creates the table of package projection.
const Offsets = `CREATE TABLE IF NOT EXISTS troupe_offsets (
	projection text NOT NULL, worker bigint NOT NULL,
	generation bigint NOT NULL, term bigint NOT NULL, n bigint NOT NULL,
	batches bigint NOT NULL, offsets text NOT NULL,
	PRIMARY KEY (projection, worker))`

// These blocks are for an application's migrations. Each creates its missing tables, and closes them
// as [Revocation] describes. A table that exists keeps its privileges, because an operator may have
// granted those on purpose.
const (
	OutboxMigration  = migrationStart + `'{troupe_outbox,troupe_outbox_cluster}'` + migrationBody + Outbox + migrationEnd
	StepsMigration   = migrationStart + `'{troupe_steps,troupe_steps_pruned}'` + migrationBody + Steps + migrationEnd
	OffsetsMigration = migrationStart + `'{troupe_offsets}'` + migrationBody + Offsets + migrationEnd
)

const (
	migrationStart = `DO $troupe_tables$
DECLARE
	new_tables text[] := ARRAY(SELECT unnest(`
	migrationBody = `::text[])
		EXCEPT SELECT tablename FROM pg_tables WHERE schemaname = current_schema());
BEGIN
`
	migrationEnd = `;
EXECUTE ` + revocationStart + `new_tables` + revocationEnd + `;
END
$troupe_tables$`
)
