//go:build full || acceptance

package postgres

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

func closing(t *testing.T, db *sql.DB, err error) *sql.DB {
	t.Helper()
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func TestSQLConvertsValuesAsTheDriverDoes(t *testing.T) {
	pgtest.Require(t, errShared)
	plain, err := sql.Open("pgx", shared.URL())
	plain = closing(t, plain, err)
	type point struct{ X int }
	cases := []struct {
		query string
		arg   any
	}{
		{`SELECT $1::text`, []byte("hi")},
		{`SELECT $1::jsonb`, []byte(`{"a":1}`)},
		{`SELECT $1::jsonb`, map[string]int{"a": 1}},
		{`SELECT $1::json`, point{1}},
		{`SELECT $1::bytea`, []byte{0, '\\', 0xff}},
		{`SELECT $1::bytea`, `\x00`},
		{`SELECT $1::uuid`, [16]byte{1}},
		{`SELECT $1::int[]`, []int{1, 2}},
		{`SELECT $1::interval`, time.Minute},
		{`SELECT $1::timestamp`, time.Date(2030, 1, 2, 3, 4, 5, 0, time.FixedZone("", 3600))},
		{`SELECT $1::float4`, 0.1},
	}
	// With reset_query_always, PgBouncer gives each transaction a session without statements.
	for _, url := range []string{shared.URL(), shared.PgBouncer(t, "transaction", "server_reset_query_always = 1")} {
		db, err := openSQL(url + "&pool_max_conns=3")
		db = closing(t, db, err)
		for _, c := range append(cases, cases...) {
			var got, want any
			must(t, plain.QueryRowContext(t.Context(), c.query, c.arg).Scan(&want))
			err := db.QueryRowContext(t.Context(), c.query, c.arg).Scan(&got)
			if err != nil || fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
				t.Errorf("%s with %#v = %#v, %v; want %#v", c.query, c.arg, got, err, want)
			}
		}
	}
}

func TestSQLFollowsTheWritableHost(t *testing.T) {
	primary := pgtest.New(t)
	old := session(t, Config{URL: primary.URL(), Schema: "public"})
	execute(t, old, `CREATE TABLE t (n int)`)
	next := session(t, Config{URL: primary.Standby(t).URL(), Schema: "public"})
	db, err := openSQL(fmt.Sprintf("host='%s,%s' port=5432 user=postgres dbname=postgres", next.Config().Host, old.Config().Host))
	db = closing(t, db, err)
	must(t, errOf(db.ExecContext(t.Context(), `INSERT INTO t VALUES (1)`)))

	execute(t, old, `ALTER SYSTEM SET default_transaction_read_only = on`, `SELECT pg_reload_conf()`)
	eventually(t, "a read-only primary", func() bool { return scalar[string](t, old, `SHOW transaction_read_only`) == "on" })
	execute(t, next, `SELECT pg_promote()`)
	eventually(t, "a write to the new primary", func() bool { return errOf(db.ExecContext(t.Context(), `INSERT INTO t VALUES (2)`)) == nil })
	if got := scalar[int](t, next, `SELECT count(*) FROM t WHERE n = 2`); got != 1 {
		t.Errorf("the new primary has %d new rows, want 1", got)
	}
}
