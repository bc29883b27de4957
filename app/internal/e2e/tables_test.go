package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

func Example_createTables() {
	db, err := sql.Open("sqlite3", ":memory:") // in a service: n.SQL()
	if err != nil {
		panic(err)
	}
	defer db.Close()
	err = app.CreateTables(context.Background(), db, `
		CREATE TABLE IF NOT EXISTS sales (shop text PRIMARY KEY, items bigint);
		CREATE TABLE IF NOT EXISTS refunds (shop text PRIMARY KEY, items bigint)`)
	fmt.Println(err)
	// Output: <nil>
}

func TestNodesCreateTablesAtOnceOnSQLite(t *testing.T) {
	createTablesAtOnce(t, "sqlite3", filepath.Join(t.TempDir(), "own.db"))
}

func TestNodesCreateTablesAtOnceOnPostgres(t *testing.T) {
	createTablesAtOnce(t, "pgx", pgtest.New(t).URL())
}

func createTablesAtOnce(t *testing.T, driver, url string) {
	db, err := sql.Open(driver, url)
	succeed(t, err)
	defer db.Close()
	db.SetMaxIdleConns(8)
	const schema = `CREATE TABLE IF NOT EXISTS NAME (id bigint, note text);
		CREATE INDEX IF NOT EXISTS NAME_notes ON NAME (note);
		INSERT INTO NAME SELECT 1, 'a; $1' WHERE NOT EXISTS (SELECT 1 FROM NAME); -- a last comment`
	for round := range 10 {
		table := fmt.Sprint("notes", round)
		var nodes sync.WaitGroup
		for range 8 {
			nodes.Go(func() {
				if err := app.CreateTables(t.Context(), db, strings.ReplaceAll(schema, "NAME", table)); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		var rows int
		succeed(t, db.QueryRowContext(t.Context(), `SELECT count(*) FROM `+table).Scan(&rows))
		if rows != 1 {
			t.Errorf("%s has %d rows, want 1", table, rows)
		}
	}
	if app.CreateTables(t.Context(), db, `CREATE TABLE half (id bigint); INSERT INTO missing VALUES (1)`) == nil {
		t.Error("a bad statement was accepted")
	}
	succeed(t, app.CreateTables(t.Context(), db, `CREATE TABLE half (id bigint)`)) // the failed call has left neither a table nor a lock
}
