package linear

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func joinQuickly(_ int, c *troupe.Config) {
	c.Times.LeaderActions, c.Times.InitialDelay = 20*time.Millisecond, 10*time.Millisecond
}

// openPostgres returns a store in a new schema, and a function that backs up its journal.
func openPostgres(t *testing.T, url string) (_ database, backUp func() (restore func())) {
	schema := "s" + strings.ToLower(rand.Text())
	db, err := postgres.Open(t.Context(), postgres.Config{URL: url, Schema: schema, MaxConns: 6})
	must(t, err)
	t.Cleanup(func() { db.Close() })
	forEachTable := func(format string) {
		conn, err := pgx.Connect(t.Context(), url)
		must(t, err)
		defer conn.Close(context.WithoutCancel(t.Context()))
		script := "SET session_replication_role = replica;"
		for table := range strings.FieldsSeq("batches events results snapshots index_entries") {
			script += fmt.Sprintf(format, schema+".journal_"+table, schema+".backup_"+table)
		}
		_, err = conn.Exec(t.Context(), script)
		must(t, err)
	}
	return db, func() func() {
		forEachTable(`CREATE TABLE %[2]s AS TABLE %[1]s;`)
		return func() { forEachTable(`DELETE FROM %[1]s; INSERT INTO %[1]s TABLE %[2]s;`) }
	}
}

func TestTransactionsAreStrictlySerializableOnPostgreSQL(t *testing.T) {
	opened, _ := openPostgres(t, pgtest.New(t).URL())
	app, db := newWalletApp(""), &lossyStore{database: opened}
	c := startWallets(t, app, db, joinQuickly)
	enough := func() bool { return db.commits.Load() >= 400 && db.promises.Load() >= 20 }
	history := walletHistory(t, 0, app, c, 100*time.Microsecond, func() {
		for i := 0; i < 240 && !enough(); i++ {
			time.Sleep(500 * time.Millisecond)
			region := app.types[i%2].From(c.App(0)).Region()
			_ = region.Move(t.Context(), region.ShardOf(fmt.Sprint(i%4)), c.Address(i%3)) // it may be moving already
		}
	})
	result := porcupine.CheckOperationsTimeout(walletModel, history, 2*time.Minute)
	if result != porcupine.Ok || !enough() {
		t.Errorf("%s, with %d commits and %d promises", result, db.commits.Load(), db.promises.Load())
		logViolation(t, history)
	}
}

func TestRacesAreStrictlySerializableOnPostgreSQL(t *testing.T) {
	url := pgtest.New(t).URL()
	for _, r := range races {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			r.check(t, func(bug string) bool {
				db, backUp := openPostgres(t, url)
				return r.isLegal(t, db, backUp, bug)
			})
		})
	}
}
