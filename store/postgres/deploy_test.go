package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
)

var (
	wallets = driver.TypeID{Cluster: "c", Type: "wallet"}
	owner   = driver.Ownership{Shard: wallets.Shard("7"), Epoch: driver.Epoch{Term: 1, N: 1}}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

// opened returns a store that is closed when the test ends.
func opened(t testing.TB, c Config) *Store {
	t.Helper()
	s := connect(t, c)
	t.Cleanup(func() { s.Close() })
	return s
}

// session returns a direct connection with c's schema on its search path.
func session(t testing.TB, c Config) *pgx.Conn {
	t.Helper()
	config, err := pgx.ParseConfig(c.URL)
	must(t, err)
	config.RuntimeParams["search_path"] = pgx.Identifier{c.Schema}.Sanitize()
	conn, err := pgx.ConnectConfig(t.Context(), config)
	must(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func execute(t testing.TB, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		must(t, errOf(conn.Exec(t.Context(), sql)))
	}
}

func scalar[T any](t testing.TB, conn *pgx.Conn, sql string) (v T) {
	t.Helper()
	must(t, conn.QueryRow(t.Context(), sql).Scan(&v))
	return v
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// gooseOn returns the migration tool as release 0.1.0 configures it, with the migrations that releases up to 0.12.0 applied.
func gooseOn(t testing.TB, c Config) *goose.Provider {
	t.Helper()
	db := stdlib.OpenDB(*session(t, c).Config())
	t.Cleanup(func() { db.Close() })
	p, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("testdata/migrations"), goose.WithTableName("migrations"))
	must(t, err)
	return p
}

func TestStoreBehindPgBouncer(t *testing.T) {
	pgtest.Require(t, errShared)
	url := shared.PgBouncer(t, "transaction")
	storetest.Run(t, func(t testing.TB) storetest.Harness {
		c := fresh(t)
		w := &watch{t: t, config: c}
		w.install()
		c.URL = url
		return storetest.Harness{Open: func(t testing.TB) store.Store { return connect(t, c) }, Tick: w.set}
	})
}

func TestEveryPoolingMode(t *testing.T) {
	for _, mode := range []string{"session", "transaction", "statement"} {
		t.Run(mode, func(t *testing.T) {
			c := fresh(t)
			direct := session(t, c)
			c.URL = shared.PgBouncer(t, mode, "ignore_startup_parameters = search_path")
			var wg sync.WaitGroup
			for i := range 3 {
				wg.Go(func() {
					s, err := Open(t.Context(), c)
					if err == nil {
						err = errors.Join(errOf(s.Put(t.Context(), owner, fmt.Sprint(i), 0, nil)), s.Close())
					}
					if err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			for from, want := range map[string]int{
				`state`: 3, `pg_tables WHERE schemaname = 'public'`: 0, `pg_locks WHERE locktype = 'advisory'`: 0,
			} {
				if got := scalar[int](t, direct, `SELECT count(*) FROM `+from); got != want {
					t.Errorf("%d rows in %s, want %d", got, from, want)
				}
			}
		})
	}
}

func TestRenewalsDoNotQueueBehindWrites(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	c.Timeout = time.Hour
	s, blocker := opened(t, c), session(t, c)
	must(t, s.Claim(ctx, owner))
	execute(t, blocker, `BEGIN; SELECT FROM shards FOR UPDATE`)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer execute(t, blocker, `COMMIT`)
	for i := range 1000 {
		writers.Go(func() {
			if _, err := s.Put(t.Context(), owner, fmt.Sprint(i), 0, nil); err != nil {
				t.Error(err)
			}
		})
	}
	eventually(t, "a full pool", func() bool { return int(s.data.conns.Stat().AcquiredConns()) == c.MaxConns })
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, step := range controlCalls(s) {
		must(t, step(ctx))
	}
}

// controlCalls returns every change to leases, membership and rings, in an order that succeeds on
// an empty schema.
func controlCalls(s *Store) []func(context.Context) error {
	runner, seat := driver.Runner{Cluster: "c", ClusterID: "id", Address: "a:1"}, driver.RingLease{Runner: "a"}
	shards := make([]string, 300)
	for i := range shards {
		shards[i] = fmt.Sprint(i)
	}
	return []func(context.Context) error{
		func(ctx context.Context) error { return errOf(s.Acquire(ctx, "l", "a", driver.MaxTTL)) },
		func(ctx context.Context) error { return errOf(s.Renew(ctx, "l", "a", 1, time.Hour)) },
		func(ctx context.Context) error { return s.Release(ctx, "l", "a", 1) },
		func(ctx context.Context) error { return errOf(s.Bootstrap(ctx, "c", "id", time.Hour)) },
		func(ctx context.Context) error { return errOf(s.Register(ctx, runner, time.Hour)) },
		func(ctx context.Context) error { return s.Refresh(ctx, runner, 1, time.Hour) },
		func(ctx context.Context) error { return s.Remove(ctx, runner, 1) },
		func(ctx context.Context) error { return errOf(s.AcquireRingLease(ctx, wallets, seat, time.Hour)) },
		func(ctx context.Context) error { return s.RenewRingLease(ctx, wallets, seat, 1, time.Hour) },
		func(ctx context.Context) error { return errOf(s.LockShards(ctx, wallets, "a", 1, shards)) },
		func(ctx context.Context) error {
			return s.UnlockShards(ctx, wallets, "a", 1, []driver.Lock{{Shard: "1", Epoch: owner.Epoch}})
		},
		func(ctx context.Context) error { return s.ReleaseRingLease(ctx, wallets, "a", 1) },
		func(ctx context.Context) error { return errOf(s.RaiseTerm(ctx, wallets, 1)) },
	}
}

func TestAcknowledgedWritesSurviveACrash(t *testing.T) {
	server, ctx := pgtest.New(t), t.Context()
	c := Config{URL: server.URL(), Schema: "troupe"}
	must(t, Migrate(ctx, c))
	execute(t, session(t, c), `ALTER SYSTEM SET synchronous_commit = off`, `ALTER SYSTEM SET wal_writer_delay = '10s'`)
	must(t, server.Restart())
	s := opened(t, c)
	must(t, errOf(s.Put(ctx, owner, "balance", 0, []byte("5"))))
	first, err := s.Acquire(ctx, "l", "a", time.Millisecond)
	must(t, err)
	must(t, server.Restart())
	s = opened(t, c)
	if e, err := s.Get(ctx, owner.Shard, "balance"); err != nil || string(e.Value) != "5" {
		t.Errorf("Get after the crash = %+v, %v; want 5", e, err)
	}
	if h, err := s.Acquire(ctx, "l", "b", time.Hour); err != nil || h.Token <= first.Token {
		t.Errorf("Acquire after the crash = %+v, %v; want a token above %d", h, err, first.Token)
	}
}

func TestSynchronousCommitIsNeverWeakened(t *testing.T) {
	for given, want := range map[string]string{"off": "on", "local": "on", "remote_write": "on", "remote_apply": "remote_apply"} {
		c := fresh(t)
		c.URL += "&synchronous_commit=" + given
		short := shortScript(time.Second)
		short.add(`SELECT journal_plan()`)
		for _, q := range []*script{{}, short} {
			var got string
			q.add(`SHOW synchronous_commit`).into(&got)
			if err := opened(t, c).data.run(t.Context(), q); err != nil || got != want {
				t.Errorf("with %s we commit with %q, %v; want %s", given, got, err, want)
			}
		}
	}
}

// A deferred trigger sees the setting at the time of the commit.
func TestEveryJournalCommitIsSynchronous(t *testing.T) {
	c := fresh(t)
	c.URL += "&synchronous_commit=off"
	s := opened(t, c)
	execute(t, session(t, c), `CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN ASSERT current_setting('synchronous_commit') = 'on'; RETURN NULL; END $$`,
		`CREATE CONSTRAINT TRIGGER t AFTER INSERT ON journal_events INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION f()`)
	must(t, s.Claim(t.Context(), owner))
	for after := range int64(4) { // the later ones need no check
		w := driver.Write{Ownership: owner, Entity: "a", After: after, Events: []driver.Record{{Seq: after + 1, Name: "e"}}}
		must(t, s.Commit(t.Context(), driver.Batch{Writer: "w", Number: after + 1, Writes: []driver.Write{w}}))
	}
}

func TestFailoverFromAReadOnlyPrimary(t *testing.T) {
	primary, ctx := pgtest.New(t), t.Context()
	old := session(t, Config{URL: primary.URL(), Schema: "troupe"})
	next := session(t, Config{URL: primary.Standby(t).URL(), Schema: "troupe"})
	execute(t, old, `ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`)
	eventually(t, "a synchronous standby", func() bool {
		return scalar[bool](t, old, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`)
	})
	c := Config{URL: fmt.Sprintf("host='%s,%s' port=5432 user=postgres dbname=postgres pool_min_conns=4", old.Config().Host, next.Config().Host)}
	s, committer, loader, receiver := opened(t, c), opened(t, c), opened(t, c), opened(t, c)
	for _, other := range []*Store{committer, loader, receiver} {
		must(t, errOf(other.Get(ctx, owner.Shard, "k"))) // connects to the old primary
	}
	must(t, errOf(s.Put(ctx, owner, "k", 0, []byte("old"))))
	must(t, errOf(s.Acquire(ctx, "l", "a", time.Hour)))

	execute(t, old, `ALTER SYSTEM SET default_transaction_read_only = on`, `SELECT pg_reload_conf()`)
	eventually(t, "a read-only primary", func() bool { return scalar[string](t, old, `SHOW transaction_read_only`) == "on" })
	execute(t, next, `SELECT pg_promote()`, `UPDATE state SET value = 'new'`)
	if e, err := s.Get(ctx, owner.Shard, "k"); err != nil || string(e.Value) != "new" {
		t.Errorf("first Get after the failover = %q, %v; want the new primary's value", e.Value, err)
	}
	must(t, errOf(s.Renew(ctx, "l", "a", 1, time.Hour)))
	must(t, errOf(s.Put(ctx, owner, "k", 1, nil)))

	w := driver.Write{Ownership: owner, Entity: "a", Events: []driver.Record{{Seq: 1, Name: "e"}}}
	w.Mail.Outbox = []driver.Message{{Type: wallets.Type, Entity: "a"}}
	must(t, committer.Commit(ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}))
	if found, err := loader.Load(ctx, wallets, []driver.Query{{Entity: "a", Limit: 1}}); err != nil || found[0].Head != 1 {
		t.Errorf("first Load after the failover = %v, %v; want the new primary's event", found, err)
	}
	if pages, err := receiver.Receive(ctx, wallets, []string{"a"}, 0); err != nil || len(pages[0].Messages) != 1 {
		t.Errorf("first Receive after the failover = %v, %v; want the new primary's message", pages, err)
	}
}

func TestApplicationsPool(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	app, err := pgxpool.New(ctx, c.URL+"&pool_max_conns=1&standard_conforming_strings=off&bytea_output=escape"+
		"&intervalstyle=iso_8601&default_transaction_isolation=serializable&synchronous_commit=off")
	must(t, err)
	defer app.Close()
	settings := func() (all string) {
		must(t, app.QueryRow(ctx, `SELECT string_agg(name || setting, ',') FROM pg_settings WHERE name NOT LIKE 'plpgsql%'`).Scan(&all))
		return all
	}
	before, used := settings(), app.Stat().AcquireCount()
	s := opened(t, Config{Pool: app, Schema: c.Schema + `'$1\é`})
	const text = "it's \\' $1 $$; -- é\n\\x41"
	must(t, errOf(s.Put(ctx, owner, text, 0, []byte(text+"\x00\xff"))))
	if page, err := s.List(ctx, owner.Shard, "", 5); err != nil || len(page) != 1 || page[0].Key != text || string(page[0].Value) != text+"\x00\xff" {
		t.Errorf("List = %+v, %v; want what was put", page, err)
	}
	if app.Stat().AcquireCount() != used {
		t.Error("the store has taken a connection of the application's pool")
	}
	must(t, app.AcquireFunc(ctx, func(*pgxpool.Conn) error { // the pool is exhausted
		return errors.Join(errOf(s.Acquire(ctx, "l", "a", time.Hour)), s.Claim(ctx, owner))
	}))
	must(t, s.Close())
	if settings() != before {
		t.Error("the application's session has changed")
	}
}

func TestPoolSize(t *testing.T) {
	for c, want := range map[Config]int32{
		{URL: "host=a"}: 4, {URL: "host=a pool_max_conns=9"}: 9,
		{URL: "postgres://a/?pool_max_conns=1"}: 1, {URL: "host=a pool_max_conns=9", MaxConns: 3}: 3,
	} {
		p, err := c.settings()
		must(t, err)
		if p.MaxConns != want {
			t.Errorf("%+v: %d connections, want %d", c, p.MaxConns, want)
		}
	}
}

func TestApplicationsMigrationsTable(t *testing.T) {
	for _, columns := range []string{`'users' AS name`, `1 AS id, 42 AS version_id, true AS is_applied`} {
		c := fresh(t)
		app := session(t, c)
		execute(t, app, `CREATE SCHEMA `+pgx.Identifier{c.Schema}.Sanitize(), `CREATE TABLE migrations AS SELECT `+columns)
		for range 2 {
			must(t, opened(t, c).Claim(t.Context(), owner))
		}
		if got := scalar[int](t, app, `SELECT count(*) FROM migrations`); got != 1 {
			t.Errorf("the application's table has %d rows, want 1", got)
		}
	}
}

func TestMigrateAsASeparateStep(t *testing.T) {
	c := fresh(t)
	c.NoMigrate = true
	if _, err := Open(t.Context(), c); !errors.Is(err, ErrNotMigrated) {
		t.Fatalf("Open before Migrate = %v, want ErrNotMigrated", err)
	}
	must(t, Migrate(t.Context(), c))
	if applied, err := gooseOn(t, c).Up(t.Context()); err != nil || len(applied) > 0 {
		t.Errorf("release 0.1.0 migrates again: %v, %v", applied, err)
	}
	role, schema := fmt.Sprint("node", schemas.Add(1)), pgx.Identifier{c.Schema}.Sanitize()
	execute(t, session(t, c), `CREATE ROLE `+role+` LOGIN`, `GRANT USAGE ON SCHEMA `+schema+` TO `+role,
		`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA `+schema+` TO `+role,
		fmt.Sprintf(`SELECT pg_advisory_lock(%d)`, lock)) // Open must not need it
	c.URL = strings.Replace(c.URL, "user=postgres", "user="+role, 1)
	for _, c.NoMigrate = range []bool{true, false} {
		must(t, errOf(opened(t, c).Put(t.Context(), owner, "k", 0, nil)))
	}
}

func TestTablesMisplacedInPublicAreNotHidden(t *testing.T) {
	c := Config{URL: pgtest.New(t).URL(), Schema: "public"}
	must(t, errOf(gooseOn(t, c).Up(t.Context())))
	execute(t, session(t, c), `CREATE SCHEMA troupe`)
	must(t, opened(t, c).Claim(t.Context(), owner))
	c.Schema = ""
	if _, err := Open(t.Context(), c); err == nil || !strings.Contains(err.Error(), `"public"`) {
		t.Fatalf("Open = %v, want an error that names public", err)
	}
	must(t, Migrate(t.Context(), c))
	must(t, opened(t, c).Claim(t.Context(), owner))
}
