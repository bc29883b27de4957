//go:build full || acceptance

package e2e

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const increment = `UPDATE counter SET n = n + 1`

func newRoleName() string { return "r" + strings.ToLower(rand.Text()) }

// counters keeps the parallel tests within the server's max_connections.
var counters = make(chan struct{}, 3)

// newCounter returns the URL of a new database with the tables counter and effects, and a pool for it.
func newCounter(t *testing.T) (string, *database) {
	counters <- struct{}{}
	t.Cleanup(func() { <-counters })
	direct := newPostgresURL(t)
	db := connect(t, direct, 2)
	must(db.Exec(`CREATE TABLE effects (name text); CREATE TABLE counter AS SELECT 0 AS n`))
	return direct, db
}

func (d *database) counter() (n int) {
	check(d.QueryRow(`SELECT n FROM counter`).Scan(&n))
	return n
}

// pooled returns the URL of a database behind a PgBouncer in transaction mode.
func pooled(t *testing.T, direct string, settings ...string) string {
	u := must(url.Parse(server.PgBouncer(t, "transaction", settings...)))
	u.Path = must(url.Parse(direct)).Path
	return u.String()
}

func TestWaitingForAConnectionUsesNoAttemptOrTimeout(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.faulty.SetMaxOpenConns(1)
		var calls atomic.Int32
		w := adapter(withSQL).flow(func(ctx context.Context, do execute, _ int) error {
			calls.Add(1)
			if deadline, _ := ctx.Deadline(); time.Until(deadline) != 2*time.Second {
				return errRefused
			}
			time.Sleep(50 * time.Millisecond)
			return do(`INSERT INTO effects VALUES ('x')`)
		}, entity.Timeout(2*time.Second), entity.Attempts(1))
		c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) {
			check(sqlstep.Join(t.Context(), n, db.faulty))
			return w.Join(n, entity.Sharding{Shards: 1})
		}, withStore(store.NewMemory()))
		taken := must(db.faulty.Conn(t.Context())) // by the application
		startAll(t, c.App(0), 1, 500)
		time.Sleep(70 * time.Second)
		contains(t, c.Node(0).Why(), "500 SQL steps wait for a connection")
		check(taken.Close())
		equal(t, "outcomes", outcomes(t, c.App(0), 1, 500), "map[done:500]")
		equal(t, "calls", calls.Load(), 500)
		equal(t, "effects", db.count("effects"), 500)
	})
}

func TestWaitingForTheServerOrItsPoolerUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for name, limited := range map[string]func(t *testing.T, direct string, admin *database) string{
		"PgBouncer": func(t *testing.T, direct string, _ *database) string {
			return pooled(t, direct, "default_pool_size = 1", "query_wait_timeout = 1")
		},
		"CONNECTION LIMIT": func(_ *testing.T, direct string, admin *database) string {
			role := newRoleName()
			must(admin.Exec(`CREATE ROLE ` + role + ` LOGIN CONNECTION LIMIT 2; GRANT ALL ON SCHEMA public TO PUBLIC; GRANT ALL ON effects TO PUBLIC`))
			return strings.Replace(direct, "user=postgres", "user="+role, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			direct, admin := newCounter(t)
			db := connect(t, limited(t, direct, admin), 8)
			r := join(t, db.DB, adapter(withPgx).flow(executing(`INSERT INTO effects SELECT pg_sleep(0.4)`), entity.Attempts(1)))
			startAll(t, r, 1, 8)
			equal(t, "outcomes", outcomes(t, r, 1, 8), "map[done:8]")
			equal(t, "effects", admin.count("effects"), 8)
		})
	}
}

func TestSerializationFailuresUseNoAttempt(t *testing.T) {
	t.Parallel()
	for name, a := range adapters {
		t.Run(name, func(t *testing.T) {
			direct, admin := newCounter(t)
			options := []entity.Option{entity.Attempts(1)}
			if name == "sql" {
				direct += "&default_transaction_isolation=serializable"
			} else {
				direct, options = pooled(t, direct), append(options, sqlstep.Isolation(sql.LevelSerializable))
			}
			r := join(t, connect(t, direct, 6).DB, a.flow(func(_ context.Context, do execute, _ int) error {
				return do(increment + ` WHERE current_setting('transaction_isolation') = 'serializable'`)
			}, options...))
			startAll(t, r, 1, 100)
			equal(t, "outcomes", outcomes(t, r, 1, 100), "map[done:100]")
			equal(t, "counter", admin.counter(), 100)
		})
	}
}

func raise(code string) string {
	return `DO $$ BEGIN RAISE 'raised' USING ERRCODE = '` + code + `'; END $$`
}

// Each step fails in its first five calls.
func TestWhichErrorsUseAnAttempt(t *testing.T) {
	same := func(err error) error { return err }
	for name, c := range map[string]struct {
		statement string
		wrap      func(error) error
		calls     int32
	}{
		"serialization failure": {raise("40001"), same, 6},
		"deadlock":              {raise("40P01"), same, 6},
		"only its text":         {raise("40001"), func(err error) error { return errors.New("pay: " + err.Error()) }, 6},
		"declared permanent":    {raise("40001"), entity.Permanent, 1},
		"NOWAIT":                {raise("55P03"), same, 2},
		"unique violation":      {raise("23505"), same, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var calls atomic.Int32
				run(t, join(t, open(t, true).DB, adapter(withSQL).flow(func(_ context.Context, do execute, _ int) error {
					if call := calls.Add(1); call > 5 {
						return nil
					}
					return c.wrap(do(c.statement))
				}, entity.Attempts(2))))
				equal(t, "calls", calls.Load(), c.calls)
			})
		})
	}
}

func TestEndlessConflictsEndWithRetryFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := join(t, open(t, true).DB, adapter(withSQL).flow(executing(raise("40001")), entity.RetryFor(10*time.Second)))
		contains(t, run(t, r), "40001")
		equal(t, "time", time.Since(began).Truncate(2*time.Second), 10*time.Second)
	})
}

func TestBusySQLiteUsesNoAttempt(t *testing.T) {
	for _, lock := range []string{"immediate", "deferred"} {
		t.Run(lock, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				name := "file:" + filepath.Join(t.TempDir(), "app.db") + "?_pragma=busy_timeout(0)&_pragma=synchronous(off)&_txlock="
				db, other := &database{DB: must(sql.Open("sqlite3", name+lock))}, must(sql.Open("sqlite3", name+"exclusive"))
				t.Cleanup(func() { check(errors.Join(db.Close(), other.Close())) })
				must(db.Exec(`CREATE TABLE counter AS SELECT 0 AS n`))
				lockFor := func(d time.Duration) {
					tx := must(other.Begin())
					time.AfterFunc(d, func() { check(tx.Rollback()) })
				}
				lockFor(time.Second)
				r := join(t, db.DB, adapter(withSQL).flow(executing(increment), entity.Attempts(1), entity.Timeout(time.Second)))
				lockFor(5 * time.Second)
				startAll(t, r, 1, 20)
				equal(t, "outcomes", outcomes(t, r, 1, 20), "map[done:20]")
				equal(t, "counter", db.counter(), 20)
			})
		})
	}
}

func TestIsolationLevels(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		levels := []sql.IsolationLevel{sql.LevelDefault, sql.LevelReadCommitted, sql.LevelSnapshot, sql.LevelLinearizable}
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, i int) (string, error) {
			var own []entity.Option
			if i < len(levels) {
				own = append(own, sqlstep.Isolation(levels[i]))
			}
			return sqlstep.Do(w, "show", func(ctx context.Context, tx *sql.Tx) (level string, err error) {
				if db.postgres {
					err = tx.QueryRowContext(ctx, `SHOW transaction_isolation`).Scan(&level)
				}
				return level, err
			}, own...)
		}, workflow.StepDefaults(sqlstep.Isolation(sql.LevelSerializable))))
		startAll(t, r, 0, 4)
		want := map[bool]string{true: "map[read committed:2 repeatable read:1] map[serializable:1]", false: "map[:3] map[:1]"}
		equal(t, "levels", outcomes(t, r, 0, 2)+" "+outcomes(t, r, 4, 4), want[db.postgres])
		time.Sleep(time.Second)
		contains(t, must(r.Status(t.Context(), "3")).Error, `"Linearizable" is not supported`)
		task := entity.NewTask[int, int]("t", sqlstep.Isolation(sql.LevelSerializable))
		contains(t, task.In(newSandbox(t), func(context.Context, int) (int, error) { return 0, nil }), "a task's options are")
	})
}

func TestRefusedCommitFailsAtOnce(t *testing.T) {
	const foreignKey = `CREATE TABLE parents (id int PRIMARY KEY); CREATE TABLE rows (id int REFERENCES parents DEFERRABLE INITIALLY DEFERRED)`
	trigger := func(code string) string {
		return `CREATE TABLE rows (id int);
			CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'unbalanced' USING ERRCODE = '` + code + `'; END $$;
			CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON rows INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()`
	}
	for name, c := range map[string]struct {
		schema, want string
		adapter      adapter
		calls        int32
	}{
		"sqlite":      {`PRAGMA foreign_keys = on;` + foreignKey, "FOREIGN KEY", withSQL, 1},
		"foreign key": {foreignKey, "23503", withSQL, 1},
		"with pgx":    {foreignKey, "23503", withPgx, 1},
		"unique":      {`CREATE TABLE rows (id int UNIQUE INITIALLY DEFERRED)`, "23505", withSQL, 1},
		"trigger":     {trigger("P0001"), "unbalanced", withPgx, 1},
		"own code":    {trigger("AB123"), "unbalanced", withSQL, 1},
		"disk full":   {trigger("53100"), "unbalanced", withSQL, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := open(t, name != "sqlite")
				db.SetMaxOpenConns(1)
				must(db.Exec(c.schema))
				var calls atomic.Int32
				contains(t, run(t, join(t, db.DB, c.adapter.flow(func(_ context.Context, do execute, _ int) error {
					calls.Add(1)
					return do(`INSERT INTO rows VALUES (1), (1)`)
				}, entity.Attempts(3)))), c.want)
				equal(t, "calls", calls.Load(), c.calls)
				equal(t, "rows", db.count("rows"), 0)
			})
		})
	}
}

func TestNodesStartTogetherAtAnyIsolationLevel(t *testing.T) {
	t.Parallel()
	for _, level := range []string{"repeatable%20read", "serializable"} {
		direct, admin := newCounter(t)
		joinAll := func() (wait func()) {
			var all sync.WaitGroup
			for range 3 {
				db, s := connect(t, direct+"&default_transaction_isolation="+level, 2), entity.NewStrictSandbox()
				all.Go(func() {
					defer s.Close()
					_, err := outbox.Join(t.Context(), s, db.DB)
					equal(t, level, errors.Join(err, sqlstep.Join(t.Context(), s, db.DB)), nil)
				})
			}
			return all.Wait
		}
		joinAll()()

		must(admin.Exec(`DELETE FROM troupe_outbox_cluster`))
		first := must(admin.Begin())
		must(first.Exec(`INSERT INTO troupe_outbox_cluster VALUES (1, 'sandbox')`))
		wait := joinAll()
		eventually(t, "all to wait for the first", func() bool { return admin.waiting() == 3 })
		check(first.Commit())
		wait()
	}
}

// waiting counts the sessions that wait for a lock.
func (d *database) waiting() int {
	return d.count(`pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)
}

// The limit on a wait for a lock is Troupe's, so it must not fail a step, whatever the function makes of it.
func TestStepsOutwaitALock(t *testing.T) {
	t.Parallel()
	direct, admin := newCounter(t)
	wraps := []func(error) error{
		func(err error) error { return err },
		entity.Permanent,
		func(error) error { return errRefused },
		func(error) error { return nil },
	}
	for _, connections := range []int{1, 6} {
		holder := must(admin.Begin())
		must(holder.Exec(`UPDATE counter SET n = 0`))
		var blocked sync.Map
		r := join(t, connect(t, direct, connections).DB, adapter(withSQL).flow(func(_ context.Context, do execute, i int) error {
			err := do(increment)
			if err == nil {
				return nil
			}
			blocked.Store(i, true)
			return wraps[i](err)
		}, entity.Attempts(1)))
		startAll(t, r, 0, 3)
		eventually(t, "a lock timeout", func() bool {
			count := 0
			for range blocked.Range {
				count++
			}
			return count >= min(connections, 4)
		})
		check(holder.Commit())
		equal(t, "outcomes", outcomes(t, r, 0, 3), "map[done:4]")
		equal(t, "counter", admin.counter(), 4)
	}
}

// The unrelated step is the last in the queue, behind steps of the same name that have not yet met the lock.
func TestUnrelatedStepOvertakesBlockedOnes(t *testing.T) {
	t.Parallel()
	const blocked, unrelated, running = 300, 301, 5
	direct, admin := newCounter(t)
	holder := must(admin.Begin())
	must(holder.Exec(increment))
	gate, openGate := context.WithCancel(t.Context())
	defer openGate()
	var calls, callsBefore atomic.Int32
	w := adapter(withSQL).flow(func(_ context.Context, do execute, i int) error {
		if i == unrelated {
			callsBefore.Store(calls.Load())
			return do(`INSERT INTO effects VALUES ('x')`)
		}
		calls.Add(1)
		<-gate.Done()
		return do(increment)
	}, entity.Attempts(1))
	db := connect(t, direct, running+1)
	c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) {
		check(sqlstep.Join(t.Context(), n, db.DB))
		return w.Join(n, entity.Sharding{Shards: 1})
	}, withStore(store.NewMemory()))
	awaitQueue := func(length int) {
		text := fmt.Sprint(length, " SQL steps wait for a connection")
		eventually(t, text, func() bool { return strings.Contains(fmt.Sprint(c.Node(0).Why()), text) })
	}
	r := c.App(0)
	startAll(t, r, 1, blocked)
	eventually(t, "the pool to fill", func() bool { return calls.Load() == running })
	awaitQueue(blocked - running)
	startAll(t, r, unrelated, unrelated)
	awaitQueue(unrelated - running)

	openGate()
	equal(t, "the unrelated step", outcomes(t, r, unrelated, unrelated), "map[done:1]")
	if got := callsBefore.Load(); got > blocked/2 {
		t.Errorf("got %d calls of blocked steps before the unrelated one, want at most %d", got, blocked/2)
	}
	check(holder.Rollback())
	equal(t, "the blocked steps", outcomes(t, r, 1, blocked), "map[done:300]")
	equal(t, "counter", admin.counter(), blocked)
}

func TestTimeoutLimitsTheWaitForALock(t *testing.T) {
	t.Parallel()
	direct, admin := newCounter(t)
	holder := must(admin.Begin())
	must(holder.Exec(increment))
	for _, connections := range []int{1, 6} {
		r := join(t, connect(t, direct, connections).DB, adapter(withPgx).flow(executing(increment), entity.Attempts(1), entity.Timeout(600*time.Millisecond)))
		got := run(t, r)
		if !strings.Contains(got, "timeout") && !strings.Contains(got, "deadline") {
			t.Errorf("%d connections: got %q, want a timeout", connections, got)
		}
	}
	check(holder.Rollback())
}

// A freezer makes a pool's connections behave as those of a stopped process: they stay open, and say nothing.
type freezer struct {
	frozen atomic.Bool
	thawed <-chan struct{}
}

func (f *freezer) wait() {
	if f.frozen.Load() {
		<-f.thawed
	}
}

func (f *freezer) attach(c *pgx.ConnConfig) {
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		f.wait()
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return freezable{conn, f}, err
	}
}

type freezable struct {
	net.Conn
	of *freezer
}

func (c freezable) Write(data []byte) (int, error) {
	c.of.wait()
	return c.Conn.Write(data)
}

func (c freezable) Close() error {
	c.of.wait()
	return c.Conn.Close()
}

func TestFrozenNodeBlocksOnlyItsRowUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	for name, a := range adapters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address, admin := newCounter(t)
			if name == "pgx" {
				address = pooled(t, address)
			}
			const freezes, blocked, unrelated = 0, 40, 60 // the last input of each kind
			var frozen atomic.Pointer[troupe.Node]
			var pools sync.Map
			c := troupetest.New(t, 3, func(n *troupe.Node) (*runs, error) {
				f := &freezer{thawed: t.Context().Done()}
				db := connect(t, address, 4, f.attach)
				pools.Store(n, db)
				check(sqlstep.Join(t.Context(), n, db.DB))
				return a.flow(func(_ context.Context, do execute, i int) error {
					if i > blocked {
						return do(`INSERT INTO effects VALUES ('x')`)
					}
					err := do(increment)
					if i == freezes && frozen.Load() == nil {
						f.frozen.Store(true)
						frozen.Store(n)
					}
					return err
				}).Join(n, entity.Sharding{Shards: 6})
			}, withStore(store.NewMemory()), func(_ int, c *troupe.Config) {
				c.Times.InitialDelay, c.Times.Gossip, c.Times.LeaderActions = 20*time.Millisecond, 50*time.Millisecond, 50*time.Millisecond
			})
			startAll(t, c.App(0), freezes, freezes)
			eventually(t, "a node to freeze", func() bool { return frozen.Load() != nil })
			victim := c.Index(frozen.Load().ID())
			other := (victim + 1) % 3
			r := c.App(other)
			startAll(t, r, freezes+1, blocked)
			eventually(t, "steps to wait", func() bool {
				return strings.Contains(fmt.Sprint(c.Node(other).Why(), c.Node((other+1)%3).Why()), "SQL steps wait for a lock")
			})
			startAll(t, r, blocked+1, unrelated)
			eventually(t, "unrelated steps", func() bool { return admin.count("effects") > 0 })
			pool, _ := pools.Load(c.Node(other))
			equal(t, "the application's own query", pool.(*database).counter(), 0)

			c.Kill(victim)
			equal(t, "outcomes", outcomes(t, r, freezes, unrelated), "map[done:61]")
			equal(t, "counter", admin.counter(), blocked+1)
		})
	}
}

func TestStepThatIgnoresItsTimeoutKeepsItsPermit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		limit := entity.NewLimit("one", entity.Total(1))
		var running atomic.Int32
		w := adapter(withSQL).flow(func(context.Context, execute, int) error {
			equal(t, "functions", running.Add(1), 1)
			defer running.Add(-1)
			time.Sleep(time.Minute)
			return nil
		}, limit.For(""), entity.Timeout(time.Second), entity.Attempts(1))
		c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) {
			check(errors.Join(limit.Join(n), sqlstep.Join(t.Context(), n, db.faulty)))
			return w.Join(n)
		}, withStore(store.NewMemory()))
		startAll(t, c.App(0), 1, 2)
		time.Sleep(30 * time.Second)
		contains(t, c.Node(0).Why(), "have timed out and still run")
		contains(t, outcomes(t, c.App(0), 1, 2), "did not return")
		time.Sleep(2 * time.Minute)
	})
}
