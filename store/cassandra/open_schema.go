package cassandra

import (
	"context"
	_ "embed"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/drivers"
)

var (
	//go:embed schema.cql
	schema string
	//go:embed extension.cql
	extension string
)

// createSchema needs no permission to create anything once the tables exist.
func createSchema(ctx context.Context, db *database, set settings) error {
	var tables int
	err := db.Session.Query(`SELECT count(*) FROM system_schema.tables WHERE keyspace_name = ? AND table_name IN ('troupe_records', 'troupe_archive', 'troupe_results')`,
		set.keyspace).ScanContext(ctx, &tables)
	if err != nil || tables == 3 {
		return err
	}
	if set.noMigrate {
		return drivers.ErrNotMigrated
	}
	script := strings.ReplaceAll(schema, "EXISTS ", `EXISTS "`+set.keyspace+`".`)
	if set.replication > 0 {
		script = fmt.Sprintf(`CREATE KEYSPACE IF NOT EXISTS %q WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': %d};`,
			set.keyspace, set.replication) + script
	}
	for statement := range strings.SplitSeq(strings.TrimRight(script, ";\r\n"), ";") {
		if err := db.Session.Query(statement).ExecContext(ctx); err != nil {
			return fmt.Errorf("create the tables, which needs the permission CREATE: %w", err)
		}
	}
	if tables == 0 {
		db.created = "keyspace " + set.keyspace
	}
	return nil
}

// extendSchema adds the tables and columns that a keyspace of the basic mode lacks, and that a new one gets last. It
// needs no permission to change anything once they exist.
func extendSchema(ctx context.Context, db *database, set settings) error {
	var complete int
	err := db.Session.Query(`SELECT count(*) FROM system_schema.tables WHERE keyspace_name = ? AND table_name = 'troupe_heads'`,
		db.Keyspace).ScanContext(ctx, &complete)
	if err != nil || complete > 0 {
		return err
	}
	if set.noMigrate {
		return drivers.ErrNotMigrated
	}
	if err := db.beginConversion(ctx, set); err != nil {
		return err
	}
	script := strings.ReplaceAll(extension, "troupe_", db.Prefix)
	for statement := range strings.SplitSeq(strings.TrimRight(script, ";\r\n"), ";") {
		if err := db.Session.Query(statement).ExecContext(ctx); err != nil {
			return fmt.Errorf("create the tables, which needs the permissions CREATE and ALTER: %w", err)
		}
	}
	return nil
}
