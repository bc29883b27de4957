package postgres

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/store/dsn"
)

var directiveLine = regexp.MustCompile(`(?m)^-- \+.*\n`) // would mislead a tool that reads goose's directives

// migrationSQL implements drivers.Store.MigrationSQL. The result is one statement, so that it is atomic with any
// tool. It restores the settings that it changes, because the tool's transaction goes on.
func migrationSQL(url, schema string, others ...string) (string, error) {
	config, err := pgconn.ParseConfig(url)
	if err != nil {
		return "", dsn.Error(url, err)
	}
	choice, err := chooseSchema(schema, config.RuntimeParams)
	if err != nil {
		return "", err
	}
	schema = choice.schema()
	var indexes, concurrent, tables strings.Builder
	for _, x := range indexesOf(steps()) {
		fmt.Fprintf(&indexes, "IF to_regclass('%[1]s') IS NULL AND pg_relation_size('%[2]s') = 0 THEN CREATE INDEX %[1]s ON %[2]s %[3]s; END IF;\n", x.name, x.table, x.definition)
		fmt.Fprintf(&concurrent, "--   CREATE INDEX CONCURRENTLY IF NOT EXISTS %s ON %s %s\n", x.name, pgx.Identifier{schema, x.table}.Sanitize(), x.definition)
	}
	if choice.named != "" {
		fmt.Fprintf(&tables, "PERFORM set_config('search_path', "+appendToPath+", true);\n", pgtables.Literal(schema))
	}
	for _, ddl := range others {
		tables.WriteString(pgtables.Create(ddl, schema) + ";\n")
	}
	block := fmt.Sprintf(`DECLARE
	tools_path text := current_setting('search_path');
	tools_lock_timeout text := current_setting('lock_timeout');
BEGIN
PERFORM pg_advisory_xact_lock(%d), set_config('search_path', quote_ident(%s), true);
%s;
%sPERFORM set_config('search_path', tools_path, true);
%sPERFORM set_config('search_path', tools_path, true), set_config('lock_timeout', tools_lock_timeout, true);
END`, lock, pgtables.Literal(schema), directiveLine.ReplaceAllString(migrationBlock(schema), ""), &indexes, &tables)
	return fmt.Sprintf(`-- Creates Troupe's tables, or upgrades them to version %d. It is safe to repeat.
-- It adds no index to a table that has rows. After an upgrade, execute these outside a transaction:
%s-- +goose StatementBegin
%s;
-- +goose StatementEnd
`, len(steps()), &concurrent, pgtables.Do(block)), nil
}
