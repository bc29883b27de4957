//go:build full || acceptance

package postgres

import (
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
)

// A team's goose runs the printed SQL once for each tenant, on the tables of an earlier release.
func TestPrintedSQLUpgradesThroughATeamsTool(t *testing.T) {
	c := fresh(t)
	admin := session(t, c)
	execute(t, admin, `CREATE SCHEMA `+pgx.Identifier{c.Schema}.Sanitize())
	must(t, errOf(gooseOn(t, c).UpTo(t.Context(), 3)))
	sql, err := migrationSQL("", c.Schema, `CREATE TABLE IF NOT EXISTS troupe_other (id int)`)
	must(t, err)
	for range 2 {
		tenant := fresh(t)
		execute(t, admin, `CREATE SCHEMA `+pgx.Identifier{tenant.Schema}.Sanitize())
		db := stdlib.OpenDB(*session(t, tenant).Config())
		defer db.Close()
		tool, err := goose.NewProvider(goose.DialectPostgres, db, fstest.MapFS{"0042_troupe.sql": {Data: []byte("-- +goose Up\n" + sql)}})
		must(t, err)
		must(t, errOf(tool.Up(t.Context())))
	}
	c.NoMigrate = true
	s := opened(t, c)
	must(t, s.Claim(t.Context(), owner))
	execute(t, admin, `TABLE troupe_other`)
	if problems := s.Problems(); len(problems) > 0 {
		t.Errorf("problems %v, want none", problems)
	}
}

func TestSchemaParameter(t *testing.T) {
	direct := fresh(t).URL
	pooled := shared.PgBouncer(t, "transaction")
	for url, want := range map[string]string{
		direct + "&troupe.schema=_queue": "_queue", direct + "&options=-c%20troupe.schema%3D_queue": "_queue", pooled + "&troupe.schema=a.B": "a.B",
	} {
		s := opened(t, Config{URL: url})
		must(t, s.Claim(t.Context(), owner))
		execute(t, session(t, Config{URL: direct, Schema: want}), `TABLE shards`)
		if s.schema != want || errOf(Open(t.Context(), Config{URL: url, Schema: "other"})) == nil {
			t.Errorf("%s: schema %q, want %q and the refusal of a second one", url, s.schema, want)
		}
	}
	db, err := openSQL(pooled + "&troupe.schema=a.B")
	must(t, err)
	defer db.Close()
	var path string
	must(t, db.QueryRowContext(t.Context(), `SHOW search_path`).Scan(&path))
	if path != `"$user", public` {
		t.Errorf("a pooler's session has the search path %s, want the default", path)
	}
}
