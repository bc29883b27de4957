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

const copyHelp = `Copy a store from SQLite to an empty PostgreSQL database, with all nodes stopped.

It copies everything that Troupe stores, reads it back, and then commits. It names the tables
that it leaves, such as the application's own. The file is never changed. No node starts on
an unfinished copy; if the command is interrupted, repeat it.

FROM is sqlite:FILE, and TO is postgres://USER@HOST/DATABASE.
PGPASSWORD keeps a password off the command line.
--timeout limits each wait for PostgreSQL.`

func copyCommand(a *app) *cobra.Command {
	var schema string
	cmd := command("copy FROM TO", "Copy a store from SQLite to PostgreSQL, with all nodes stopped", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		if err := checkCopyURLs(args[0], args[1]); err != nil {
			return err
		}
		from, err := drivers.Stores["sqlite"].OpenSource(ctx, args[0])
		if err != nil {
			return err
		}
		defer from.Close()
		to, err := drivers.Stores["postgres"].OpenTarget(ctx, args[1], schema, a.timeout)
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
	})
	cmd.Long = copyHelp
	cmd.Flags().StringVar(&schema, "schema", "", "PostgreSQL schema `name` (default troupe)")
	return cmd
}

// checkCopyURLs quotes an argument only in a usage error, which has its passwords masked.
func checkCopyURLs(from, to string) error {
	path, isFile := strings.CutPrefix(from, "sqlite:")
	isServer := strings.HasPrefix(to, "postgres://") || strings.HasPrefix(to, "postgresql://")
	if !isFile || path == "" || strings.HasPrefix(path, "//") || !isServer {
		return fail(exitUsage, "give sqlite:FILE, then postgres://USER@HOST/DATABASE; no other stores can be copied")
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
