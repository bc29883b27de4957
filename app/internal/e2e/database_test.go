package e2e

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

type (
	purse  struct{ Cents int }
	paidIn struct{ Cents int }
)

var (
	purses = entity.EventSourced("purse", func(p *purse, e any) { p.Cents += e.(paidIn).Cents }, entity.Event[paidIn]("paid-in"))
	payIn  = entity.Method(purses, "pay-in", func(p *purse, c entity.Ctx, cents int) (int, error) {
		c.Emit(paidIn{cents})
		return p.Cents, nil
	})
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mentions(t *testing.T, got any, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is missing from:\n%v", part, got)
		}
	}
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// An embedded is a service with a node inside. It prints as its log.
type embedded struct {
	t          *testing.T
	node       *app.Node
	management http.Handler
	stop       func() error
	purses     *entity.Client[purse]

	mu  sync.Mutex
	log bytes.Buffer
}

func (e *embedded) Write(line []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Write(line)
}

func (e *embedded) String() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.String()
}

func tryEmbed(t *testing.T, configure func(*app.Config), flags ...string) (e *embedded, err error) {
	e = &embedded{t: t}
	service := app.Service{Configure: func(c *app.Config) error {
		c.Node.Listen, c.Node.Log = "127.0.0.1:0", slog.New(slog.NewTextHandler(e, nil))
		if configure != nil {
			configure(c)
		}
		return nil
	}}
	e.node, e.management, e.stop, err = app.Embed(t.Context(), service, flags...)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = e.stop() })
	e.purses, err = purses.Join(e.node.Node, e.node.Sharding)
	return e, err
}

func embed(t *testing.T, flags ...string) *embedded {
	t.Helper()
	e, err := tryEmbed(t, nil, flags...)
	succeed(t, err)
	return e
}

func (e *embedded) pay(cents, want int) {
	e.t.Helper()
	if got, err := payIn(e.t.Context(), e.purses, "ann", cents); got != want || err != nil {
		e.t.Fatalf("paying in %d = %d, %v; want %d\n%v", cents, got, err, want, e)
	}
}

// joinSQL uses the outbox, SQL steps and a projection's offsets. It pays in one cent.
func (e *embedded) joinSQL() {
	t, ctx := e.t, e.t.Context()
	t.Helper()
	db, err := e.node.SQL()
	succeed(t, err)
	succeed(t, sqlstep.Join(ctx, e.node.Node, db))
	_, err = outbox.Join(ctx, e.node.Node, db)
	succeed(t, err)
	var projected sync.Map
	_, err = projection.Join(e.node.Node, e.purses, projection.Config{Name: "cents", Workers: 1, Handler: projection.ExactlyOnce(db, func(context.Context, *sql.Tx, []projection.Event) error {
		projected.Store(true, true)
		return nil
	}, nil)})
	succeed(t, err)
	succeed(t, outbox.Send(ctx, db, payIn, "ann", 1))
	waitUntil(t, "the projection", func() bool { _, ok := projected.Load(true); return ok })
}

// followAdvice executes the statements that /why gives, and waits until it gives none.
func (e *embedded) followAdvice(d ownDatabase) {
	const prefix = "execute as the owner of the tables: "
	for _, w := range e.node.Why().Waits {
		if statement, ok := strings.CutPrefix(w.Act, prefix); ok {
			d.exec(statement)
		}
	}
	waitUntil(e.t, "an empty /why", func() bool { return !strings.Contains(e.node.Why().String(), prefix) })
}

// An ownDatabase belongs to one test.
type ownDatabase struct {
	t     *testing.T
	admin *pgx.Conn
}

func (d ownDatabase) url(user string) string {
	return fmt.Sprintf("postgres://%s@/%s?host=%s", user, d.admin.Config().Database, d.admin.Config().Host)
}

func (d ownDatabase) exec(statements string) {
	d.t.Helper()
	_, err := d.admin.Exec(d.t.Context(), statements)
	succeed(d.t, err)
}

func (d ownDatabase) expect(query, want string) {
	d.t.Helper()
	var got string
	succeed(d.t, d.admin.QueryRow(d.t.Context(), `SELECT coalesce(string_agg(DISTINCT v::text, ' '), '') FROM (`+query+`) q(v)`).Scan(&got))
	if got != want {
		d.t.Errorf("%s = %q, want %q", query, got, want)
	}
}

const (
	schemasInUse = `SELECT schemaname FROM pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema')`
	openToAPI    = `SELECT relname FROM pg_class, aclexplode(relacl) WHERE grantee IN ('anon'::regrole, 'web'::regrole)`
	allOwnTables = outbox.Schema + ";" + sqlstep.Schema + ";" + projection.OffsetTable
	likeSupabase = `ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, web, backup;`
)

func TestInAnExistingDatabase(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	connect := func(t *testing.T, name string) ownDatabase {
		conn, err := pgx.Connect(t.Context(), url+"&dbname="+name)
		succeed(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return ownDatabase{t, conn}
	}
	server := connect(t, "postgres")
	server.exec(`CREATE ROLE anon; CREATE ROLE web; CREATE ROLE backup LOGIN; CREATE ROLE app LOGIN`)
	for name, test := range map[string]func(*testing.T, ownDatabase){
		"full_pool": callsInsideTransactions, "search_paths": twoSearchPaths, "new_tables": newTablesAreClosed, "open_tables": openTablesAreReported,
		"migrations": migrationsCloseTheirTables,
		"own_schema": roleOwnsOneSchema, "two_users": alternatingUsers, "lost_grants": lostGrants, "printed_sql": printedSQL,
		"shared_tables": tablesOfAnotherStore, "hidden_tables": tablesAreNotHidden, "default_grants": grantsWithoutASchema, "no_versions": lostVersions,
		"renamed": func(t *testing.T, d ownDatabase) { renamedCluster(t, d.url("postgres")) }, "quoted": quotedSchema,
	} {
		server.exec(`CREATE DATABASE ` + name)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, connect(t, name))
		})
	}
}

func callsInsideTransactions(t *testing.T, d ownDatabase) {
	pool, err := pgxpool.New(t.Context(), d.url("postgres")+"&pool_max_conns=4&troupe.schema=billing")
	succeed(t, err)
	defer pool.Close()
	db, err := postgres.Open(t.Context(), postgres.Config{Pool: pool})
	succeed(t, err)
	t.Cleanup(func() { _ = db.Close() })
	e, err := tryEmbed(t, func(c *app.Config) { c.Node.Store = db })
	succeed(t, err)
	for i := range 4 {
		tx, err := pool.Begin(t.Context())
		succeed(t, err)
		defer func() { succeed(t, tx.Commit(t.Context())) }()
		e.pay(1, i+1)
	}
	d.expect(schemasInUse, "billing")
}

func twoSearchPaths(t *testing.T, d ownDatabase) {
	url := d.url("postgres")
	production := embed(t, "-store", url+"&search_path=prod,public")
	production.joinSQL()
	production.pay(99, 100)
	mentions(t, production, "WARN", "search_path does not select")
	for _, other := range []string{"&search_path=staging", "&options=-c%20search_path%3Dstaging", ""} {
		_, err := tryEmbed(t, nil, "-store", url+other)
		mentions(t, err, `"prod,public"`, "troupe.schema=troupe", "troupe.schema=NAME")
	}
	for _, bad := range []string{"&troupe.shema=x", "&troupe.schema=", "&troupe.schema=a,b", "&troupe.schema=" + strings.Repeat("x", 64)} {
		_, err := tryEmbed(t, nil, "-store", url+bad)
		mentions(t, err, "troupe.schema")
	}
	staging := embed(t, "-store", url+"&search_path=staging,public&troupe.schema=staging")
	staging.pay(-5, -5)
	db, err := staging.node.SQL()
	succeed(t, err)
	_, err = outbox.Join(t.Context(), staging.node.Node, db)
	mentions(t, err, `belongs to the store in schema "troupe"`)

	report := embed(t, "-store", url+"&search_path=public", "-store-schema", "troupe", "-call-only")
	report.pay(0, 100)
	db, err = report.node.SQL()
	succeed(t, err)
	relay, err := outbox.Join(t.Context(), report.node.Node, db)
	succeed(t, errors.Join(err, sqlstep.Join(t.Context(), report.node.Node, db), outbox.Send(t.Context(), db, payIn, "ann", 1)))
	succeed(t, relay.Flush(t.Context()))
	mentions(t, fmt.Sprint(payIn.CallDurable(t.Context(), report.purses, "ann", 0)), "101 <nil>")
}

func printed(t *testing.T, schema string) string {
	script, err := drivers.Stores["postgres"].MigrationSQL("", schema, pgtables.Outbox, pgtables.Steps, pgtables.Offsets)
	succeed(t, err)
	return script
}

func tablesOfAnotherStore(t *testing.T, d ownDatabase) {
	d.exec(allOwnTables + ";" + printed(t, "")) // upgrades the tables of an earlier release
	production := embed(t, "-store", d.url("postgres"))
	production.joinSQL()
	url := d.url("postgres") + "&troupe.schema=staging"
	staging := embed(t, "-store", url)
	db, err := staging.node.SQL()
	succeed(t, err)
	own, err := sql.Open("pgx", url)
	succeed(t, err)
	defer own.Close()
	for _, pool := range []*sql.DB{db, own} {
		mentions(t, outbox.Send(t.Context(), pool, payIn, "ann", -1), `belongs to the store in schema "troupe", not "staging"`)
	}
	mentions(t, sqlstep.Join(t.Context(), staging.node.Node, db), `not in schema "staging"`)
	handler := projection.ExactlyOnce(db, func(context.Context, *sql.Tx, []projection.Event) error { return nil }, nil)
	_, err = projection.Join(staging.node.Node, staging.purses, projection.Config{Name: "cents", Workers: 1, Handler: handler})
	succeed(t, err)
	waitUntil(t, "the refusal of the offsets", func() bool { return strings.Contains(staging.String(), "troupe_offsets belongs to") })
	succeed(t, staging.stop())

	d.exec(`SET search_path = staging;` + printed(t, "staging")) // as the errors advise
	staging = embed(t, "-store", url+"&search_path=staging,public")
	staging.joinSQL()
	staging.pay(0, 1)
	production.pay(0, 1)
}

func tablesAreNotHidden(t *testing.T, d ownDatabase) {
	embed(t, "-store", d.url("postgres"), "-store-schema", "billing").joinSQL()
	second := embed(t, "-store", d.url("postgres"))
	db, err := second.node.SQL()
	succeed(t, err)
	_, err = outbox.Join(t.Context(), second.node.Node, db)
	mentions(t, err, "would hide the one in schema billing")
	mentions(t, sqlstep.Join(t.Context(), second.node.Node, db), "would hide the one in schema billing")
	succeed(t, second.stop())
	embed(t, "-store", d.url("postgres"), "-store-schema", "troupe").joinSQL()
	d.expect(schemasInUse, "billing troupe")
}

func grantsWithoutASchema(t *testing.T, d ownDatabase) {
	d.exec(`ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;` + printed(t, "") + recipe(t, "GRANT USAGE") + recipe(t, "ON troupe_outbox"))
	embed(t, "-store", d.url("app"), "-store-no-migrate").joinSQL()
}

func lostVersions(t *testing.T, d ownDatabase) {
	d.exec(printed(t, "") + `TRUNCATE troupe.migrations`)
	_, err := tryEmbed(t, nil, "-store", d.url("postgres"))
	mentions(t, err, "troupe.migrations is empty")
}

func newTablesAreClosed(t *testing.T, d ownDatabase) {
	d.exec(likeSupabase)
	e := embed(t, "-store", d.url("postgres"), "-store-schema", "public")
	e.joinSQL()
	d.expect(openToAPI, "")
	d.expect(`SELECT has_table_privilege('backup', tablename, 'SELECT') FROM pg_tables WHERE schemaname = 'public'`, "true")
}

func migrationsCloseTheirTables(t *testing.T, d ownDatabase) {
	d.exec(likeSupabase + `ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO anon;
		ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO PUBLIC;` + allOwnTables)
	d.expect(openToAPI, "")
	d.expect(`SELECT has_table_privilege('anon', tablename, 'INSERT') FROM pg_tables WHERE schemaname = 'public'`, "false")
	d.expect(`SELECT has_table_privilege('backup', tablename, 'SELECT') FROM pg_tables WHERE schemaname = 'public'`, "true")
	embed(t, "-store", d.url("postgres")).joinSQL()

	d.exec(`GRANT INSERT ON troupe_outbox TO web; DROP TABLE troupe_outbox_cluster;` + allOwnTables)
	d.expect(openToAPI, "troupe_outbox")
}

func openTablesAreReported(t *testing.T, d ownDatabase) {
	d.exec(likeSupabase + `ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO anon;` + pgtables.Outbox + ";" + pgtables.Steps + ";" + pgtables.Offsets)
	e := embed(t, "-store", d.url("postgres"), "-store-schema", "billing")
	e.joinSQL()
	d.expect(schemasInUse+` AND tablename LIKE 'troupe%'`, "public")
	mentions(t, e, "REVOKE ALL ON public.troupe_outbox,", "REVOKE ALL ON public.troupe_steps,", "REVOKE ALL ON public.troupe_offsets FROM anon, web;")
	e.followAdvice(d)
	d.expect(openToAPI, "")
}

func roleOwnsOneSchema(t *testing.T, d ownDatabase) {
	const name = `Bill'ing $troupe$ é`
	d.exec(`REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE SCHEMA "` + name + `" AUTHORIZATION app`)
	_, err := tryEmbed(t, nil, "-store", d.url("app"))
	mentions(t, err, "permission denied", "troupe.schema=NAME")
	e := embed(t, "-store", d.url("app"), "-store-schema", name)
	e.joinSQL()
	d.expect(schemasInUse, name)

	withoutPath, err := sql.Open("pgx", d.url("postgres"))
	succeed(t, err)
	defer withoutPath.Close()
	mentions(t, sqlstep.Join(t.Context(), e.node.Node, withoutPath), "add that schema to the search_path")
	d.expect(schemasInUse, name)
}

// recipe returns the block of SQL in the manual that has a text.
func recipe(t *testing.T, text string) string {
	page, err := os.ReadFile("../../../docs/operations/postgresql.md")
	succeed(t, err)
	for block := range strings.SplitSeq(string(page), "```") {
		if statements, ok := strings.CutPrefix(block, "sql"); ok && strings.Contains(block, text) {
			return statements
		}
	}
	t.Fatalf("the manual has no SQL with %q", text)
	return ""
}

func alternatingUsers(t *testing.T, d ownDatabase) {
	d.exec(`GRANT CREATE ON DATABASE two_users TO app; GRANT CREATE ON SCHEMA public TO app;` + recipe(t, "app_a"))
	first := embed(t, "-store", d.url("app_a"))
	first.joinSQL()
	second := embed(t, "-store", d.url("app_b"))
	second.pay(1, 2)
	succeed(t, first.stop())
	frozen, err := pgx.Connect(t.Context(), d.url("app_a"))
	succeed(t, err)
	defer frozen.Close(t.Context())
	d.exec(fmt.Sprintf(`SET ROLE app; SELECT pg_terminate_backend(%d); RESET ROLE`, frozen.PgConn().PID())) // as for a removed node's SQL step
	d.exec(`DROP ROLE app_a`)                                                                               // fails if it owns anything
	second.joinSQL()
}

func lostGrants(t *testing.T, d ownDatabase) {
	succeed(t, postgres.Migrate(t.Context(), postgres.Config{URL: d.url("postgres")}))
	d.exec(`REVOKE ALL ON ALL SEQUENCES IN SCHEMA troupe FROM PUBLIC`) // as a restore from pg_dump -x leaves them
	_, err := tryEmbed(t, nil, "-store", d.url("app"))
	mentions(t, err, "GRANT USAGE ON SCHEMA troupe TO app;")
	d.exec(recipe(t, "GRANT USAGE"))
	granted, err := postgres.Open(t.Context(), postgres.Config{URL: d.url("app")})
	succeed(t, err)
	defer granted.Close()
	if problems := granted.Problems(); len(problems) > 0 {
		t.Errorf("with the manual's grants: %v, want no problem", problems)
	}
	d.exec(`REVOKE ALL ON ALL SEQUENCES IN SCHEMA troupe FROM app`)
	e := embed(t, "-store", d.url("app"))
	mentions(t, e, "WARN", "GRANT UPDATE ON troupe.journal_barrier")
	e.followAdvice(d)
	d.exec(`SET ROLE app; SELECT setval('troupe.journal_barrier', 1)`)
}

func printedSQL(t *testing.T, d ownDatabase) {
	flags := []string{"-store", d.url("app"), "-store-schema", "troupe", "-store-no-migrate"}
	if _, err := tryEmbed(t, nil, flags...); !errors.Is(err, postgres.ErrNotMigrated) {
		t.Errorf("before the migration: %v, want ErrNotMigrated", err)
	}
	script := printed(t, "troupe")
	d.exec(`BEGIN;` + script)
	d.expect(`SELECT current_setting('search_path') || current_setting('lock_timeout')`, `"$user", public0`)
	d.exec(`COMMIT;` + script + recipe(t, "GRANT USAGE"))
	e := embed(t, flags...)
	e.joinSQL()
	d.expect(schemasInUse, "troupe")
	if problems := e.node.Store().(*postgres.Store).Problems(); len(problems) > 0 {
		t.Errorf("problems %v, want none", problems)
	}
}

func renamedCluster(t *testing.T, url string) {
	before := embed(t, "-store", url)
	before.pay(5, 5)
	succeed(t, before.stop())
	for _, flag := range []string{"-log=info", "-new-cluster=other"} { // a refused start leaves nothing that admits the next
		_, err := tryEmbed(t, nil, "-store", url, "-cluster", "billing", flag)
		mentions(t, err, "-cluster troupe", "-new-cluster billing")
	}
	added := embed(t, "-store", url, "-cluster", "billing", "-new-cluster", "billing")
	added.pay(1, 1)
	succeed(t, added.stop())
	embed(t, "-store", url, "-cluster", "billing").pay(1, 2)
}

func TestRenamedClusterOnSQLite(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	renamedCluster(t, "sqlite:"+filepath.Join(t.TempDir(), "a.db"))
}

func TestEmbeddedNodeIsQuietAndGuarded(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	for flag, why := range map[string]int{"-placement=ring": http.StatusUnauthorized, "-manage-require-token=false": http.StatusOK} {
		e := embed(t, "-store", "sqlite:"+filepath.Join(t.TempDir(), "a.db"), flag)
		status := func(path string) int {
			w := httptest.NewRecorder()
			e.management.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/_troupe"+path, nil))
			return w.Code
		}
		e.joinSQL()
		waitUntil(t, "readiness", func() bool { return status("/ready") == http.StatusOK })
		if got := status("/why"); got != why {
			t.Errorf("%s: /why without a token = %d, want %d", flag, got, why)
		}
		succeed(t, errors.Join(e.stop(), e.stop()))
		if status("/ready") == http.StatusOK {
			t.Error("the node is ready after its stop")
		}
		if log := e.String(); strings.Count(log, "level=INFO") > 6 || strings.Contains(log, "another node") {
			t.Errorf("want at most 6 lines at INFO, and none about another node:\n%s", log)
		}
	}
}

func TestTheApplicationsTablesCanHaveTheirOwnDatabase(t *testing.T) {
	dir := t.TempDir()
	url, file := "sqlite:"+filepath.Join(dir, "own.db"), filepath.Join(dir, "url")
	succeed(t, os.WriteFile(file, []byte(url+"\r\n"), 0o600))
	config, err := app.Service{}.Load([]string{"-store", "none"}, []string{"TROUPE_SQL_FILE=" + file})
	if err != nil || config.SQL.String() != url {
		t.Fatalf("TROUPE_SQL_FILE gives %v, %v; want %s", config.SQL, err, url)
	}
	e := embed(t, "-store", "sqlite:"+filepath.Join(dir, "store.db"), "-sql", url)
	e.joinSQL()
	db, err := e.node.SQL()
	succeed(t, err)
	var tables string
	succeed(t, db.QueryRowContext(t.Context(), `SELECT group_concat(name) FROM sqlite_schema WHERE name IN ('journal_events', 'troupe_offsets')`).Scan(&tables))
	if tables != "troupe_offsets" {
		t.Errorf("the database has the tables %s, want only troupe_offsets", tables)
	}
}
