package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

const copyHelp = `Copy a store from SQLite to PostgreSQL, or from either to Cassandra, with all nodes stopped.

It copies everything that Troupe stores into an empty target, and reads it back. The source is
never changed, and no node starts on an unfinished copy.

FROM is sqlite:FILE or postgres://USER@HOST/DATABASE.
TO is postgres://USER@HOST/DATABASE or cassandra://HOST/KEYSPACE.
PGPASSWORD keeps a password off the command line.
--timeout limits each wait for PostgreSQL, and how long a request to Cassandra is repeated.

A copy to PostgreSQL names the tables that it leaves, such as the application's own. If it is
interrupted, repeat it. After a copy to Cassandra, those tables stay in use where they are. If it
is interrupted, drop the keyspace and repeat it.`

func copyCommand(a *app) *cobra.Command {
	var schema string
	cmd := command("copy FROM TO", "Copy a store to PostgreSQL or Cassandra, with all nodes stopped", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		if strings.HasPrefix(args[1], "cassandra://") {
			return a.copyToCassandra(ctx, args[0], args[1], schema)
		}
		return a.copyToPostgres(ctx, args[0], args[1], schema)
	})
	cmd.Long = copyHelp
	cmd.Flags().StringVar(&schema, "schema", "", "PostgreSQL schema `name` (default troupe)")
	return cmd
}

func (a *app) copyToPostgres(ctx context.Context, source, target, schema string) error {
	if !isPostgresURL(target) {
		return errCopyUsage
	}
	if err := checkCopiedFile(source); err != nil {
		return err
	}
	from, err := drivers.Stores["sqlite"].OpenSource(ctx, source)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := drivers.Stores["postgres"].OpenTarget(ctx, target, schema, a.timeout)
	if err != nil {
		return err
	}
	defer to.Close()
	report, err := storecopy.Copy{From: from, To: to, Progress: a.copyProgress(time.Now)}.Run(ctx)
	if err != nil {
		return err
	}
	if schema != "" && schema != "troupe" {
		a.note("the nodes need -store-schema or postgres.Config.Schema %q: without it they start on an empty store", schema)
	}
	return a.printCopy(report)
}

var errCopyUsage = fail(exitUsage, "copy from sqlite:FILE to postgres://USER@HOST/DATABASE, or from either to cassandra://HOST/KEYSPACE")

func isPostgresURL(url string) bool {
	return strings.HasPrefix(url, "postgres://") || strings.HasPrefix(url, "postgresql://")
}

// checkCopiedFile quotes its argument only in a usage error, which has its passwords masked.
func checkCopiedFile(url string) error {
	path, isFile := strings.CutPrefix(url, "sqlite:")
	if !isFile || path == "" || strings.HasPrefix(path, "//") {
		return errCopyUsage
	}
	if _, err := os.Stat(path); err != nil {
		return exitError{err, exitUsage}
	}
	return nil
}

// copyProgress prints a line when a step begins, and then every two seconds.
func (a *app) copyProgress(now func() time.Time) func(step string, done, total int64) {
	var shown time.Time
	return func(step string, done, total int64) {
		if done == 1 || now().Sub(shown) >= 2*time.Second {
			shown = now()
			a.note("%d%% of the rows are %s", 100*(done-1)/total, step)
		}
	}
}

func (a *app) printCopy(r storecopy.Report) error {
	if a.json {
		return a.printJSON(r)
	}
	for _, left := range r.Left {
		a.line("not copied: %s (%s)", left.Table, left.Advice)
	}
	outcome := "copied and verified"
	if r.Repeated {
		outcome = "verified; an earlier copy was complete"
	}
	return a.done(fmt.Sprintf("%d rows are %s. Start the nodes on PostgreSQL, and none on the file", r.Rows, outcome))
}
