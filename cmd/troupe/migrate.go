package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

const databaseURLs = "postgres://USER@HOST/DATABASE, sqlite:FILE or cassandra://HOST/KEYSPACE"

func migrateCommand(a *app) *cobra.Command {
	var schema string
	var printOnly bool
	arguments := func(cmd *cobra.Command, args []string) error {
		if printOnly && len(args) == 0 {
			return nil
		}
		return cobra.ExactArgs(1)(cmd, args)
	}
	cmd := command("migrate URL", "Create or upgrade the tables of a database", arguments, func(ctx context.Context, args []string) error {
		if printOnly {
			return printMigration(a, strings.Join(args, ""), schema)
		}
		if strings.HasPrefix(strings.TrimSpace(args[0]), "cassandra:") && schema == "" {
			return indexKeyspace(ctx, a, args[0])
		}
		ctx, cancel := context.WithTimeout(ctx, a.timeout)
		defer cancel()
		if err := migrate(ctx, args[0], schema); err != nil {
			return err
		}
		return a.done("the schema is up to date")
	})
	cmd.Long = cmd.Short + ". It needs no running node and is safe to repeat.\n\nURL is " + databaseURLs + ".\nPGPASSWORD keeps a PostgreSQL password off the command line.\n\n" +
		"On Cassandra, it also passes over all entities, and adds those that are missing\nto the lists, indexes and feeds. That runs beside traffic, and --timeout\ndoes not limit it."
	cmd.Flags().StringVar(&schema, "schema", "", "PostgreSQL schema `name` (default troupe)")
	cmd.Flags().BoolVar(&printOnly, "print", false, "print the SQL of all Troupe's tables on PostgreSQL instead; URL is then optional")
	return cmd
}

func printMigration(a *app, url, schema string) error {
	if url != "" && !isPostgresURL(url) {
		return fail(exitUsage, "--print needs a postgres:// URL, or none")
	}
	sql, err := drivers.Stores["postgres"].MigrationSQL(url, schema, pgtables.Outbox, pgtables.Steps, pgtables.Offsets)
	if err != nil {
		return err
	}
	_, err = io.WriteString(a.stdout, sql)
	return err
}

func indexKeyspace(ctx context.Context, a *app, database string) error {
	opening, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	db, err := drivers.Stores["cassandra"].OpenToConvert(opening, database)
	if err != nil {
		return err
	}
	defer db.Close()
	restored, err := drivers.Stores["cassandra"].FeedsToRestore(opening, db)
	if err != nil {
		return fmt.Errorf("look for types without feeds: %w", err)
	}
	for _, r := range restored {
		a.note("turning on the feeds of type %q in cluster %q, and copying all its stored events, because the URL has no feeds=%s:0", r.Type, r.Cluster, r.Type)
	}
	entities, err := db.(*cassandra.Store).Index(ctx)
	if err != nil {
		return fmt.Errorf("indexing stopped after %d entities, and is safe to repeat: %w", entities, err)
	}
	return a.done(fmt.Sprint("the schema is up to date; entities indexed: ", entities))
}

func migrate(ctx context.Context, url, schema string) (err error) {
	var db io.Closer
	switch kind, rest, _ := strings.Cut(url, ":"); {
	case (kind == "postgres" || kind == "postgresql") && strings.HasPrefix(rest, "//"):
		return postgres.Migrate(ctx, postgres.Config{URL: url, Schema: schema})
	case schema != "":
		return fail(exitUsage, "--schema needs a postgres:// URL")
	case kind == "sqlite" && rest != "" && !strings.HasPrefix(rest, "//"):
		db, err = sqlite.Open(ctx, sqlite.Config{Path: rest})
	default:
		return fail(exitUsage, "unknown database: use %s", databaseURLs)
	}
	if err != nil {
		return err
	}
	return db.Close()
}
