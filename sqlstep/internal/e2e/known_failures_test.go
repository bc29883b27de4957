//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	sqlite "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

// Each test has the case of a public bug report about another system. Its name has the project and the number.

// The function handles an error of PostgreSQL, which has aborted the transaction all the same.
func TestDBOSTS639HandledErrorIsExplained(t *testing.T) {
	for _, a := range adapters {
		synctest.Test(t, func(t *testing.T) {
			db := open(t, true)
			r := join(t, db.DB, a.flow(func(_ context.Context, do execute, savepoint int) error {
				check(do(`INSERT INTO effects VALUES ('x')`))
				check(do(`SAVEPOINT s`))
				_ = do(raise("23505"))
				if savepoint == 1 {
					return do(`ROLLBACK TO s`)
				}
				return nil
			}, entity.Attempts(1)))
			startAll(t, r, 0, 1)
			contains(t, outcomes(t, r, 0, 0), "return that error, or use a savepoint")
			equal(t, "with a savepoint", outcomes(t, r, 1, 1), "map[done:1]")
			equal(t, "effects", db.count("effects"), 1)
		})
	}
}

// Steps lock two rows in opposite orders.
func TestDBOSJava417DeadlocksUseNoAttempt(t *testing.T) {
	t.Parallel()
	direct, admin := newCounter(t)
	must(admin.Exec(`CREATE TABLE accounts AS SELECT id, 0 AS n FROM generate_series(0, 1) id`))
	r := join(t, connect(t, direct, 8).DB, adapter(withSQL).flow(func(_ context.Context, do execute, i int) error {
		const update = `UPDATE accounts SET n = n + 1 WHERE id = %d;`
		return do(fmt.Sprintf(update+`SELECT pg_sleep(0.02);`+update, i%2, 1-i%2))
	}, entity.Attempts(1)))
	startAll(t, r, 1, 6)
	equal(t, "outcomes", outcomes(t, r, 1, 6), "map[done:6]")
	equal(t, "accounts", admin.count(`accounts WHERE n = 6`), 2)
}

// Bytes are encoded differently in each of pgx's modes.
func TestRiver171EveryQueryMode(t *testing.T) {
	t.Parallel()
	direct, _ := newCounter(t)
	const odd = "'\\x00\x00\xff"
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		db := connect(t, direct+"&synchronous_commit=off", 4, func(c *pgx.ConnConfig) { c.DefaultQueryExecMode = mode })
		s := entity.NewStrictSandbox()
		check(sqlstep.Join(t.Context(), s, db.DB))
		relay := relayIn(s, db)
		r := must(workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
			return sqlstep.Do(w, "send", func(ctx context.Context, tx *sql.Tx) (string, error) {
				return "done", outbox.Send(ctx, tx, add, odd, "text")
			}, entity.Attempts(1), sqlstep.Isolation(sql.LevelRepeatableRead))
		}).In(s))
		equal(t, mode.String(), run(t, r), "done")
		check(relay.Flush(t.Context()))
		eventually(t, "the message in mode "+mode.String(), func() bool { return relay.text(odd) == "text" })
		s.Close()
	}
}

// Behind PgBouncer a tenant's schema and role can only be chosen in each transaction.
func TestRiver345StepSetsItsSchemaAndRole(t *testing.T) {
	t.Parallel()
	direct, admin := newCounter(t)
	role := newRoleName()
	must(admin.Exec(`CREATE ROLE ` + role + `; CREATE SCHEMA AUTHORIZATION ` + role + ` CREATE TABLE orders (id int) CREATE TABLE audit (name text);
		CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (current_user); RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON ` + role + `.orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit()`))
	db := connect(t, pooled(t, direct), 2)
	for name, a := range adapters {
		r := join(t, db.DB, a.flow(executing(`SET LOCAL ROLE `+role+`; SET LOCAL search_path = `+role+`; INSERT INTO orders VALUES (1)`), entity.Attempts(1)))
		equal(t, name, run(t, r), "done")
	}
	equal(t, "rows of the deferred trigger", admin.count(role+`.audit WHERE name = '`+role+`'`), 2)
}

// The relay conflicts with its senders at a strict isolation level.
func TestMassTransit5001RelayUnderSerializable(t *testing.T) {
	t.Parallel()
	direct, _ := newCounter(t)
	db := connect(t, direct+"&default_transaction_isolation=serializable", 6)
	r := relayIn(newSandbox(t), db)
	var senders sync.WaitGroup
	for _, id := range []string{"a", "b", "c"} {
		senders.Go(func() {
			for i := range 10 {
				db.send(id, fmt.Sprint(i))
				equal(t, "Flush", r.Flush(t.Context()), nil)
			}
		})
	}
	senders.Wait()
	eventually(t, "the messages", func() bool { return r.text("a")+r.text("b")+r.text("c") == strings.Repeat("0123456789", 3) })
}

// The relay spins while the database is down.
func TestMassTransit5822RelayBacksOff(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		r := relayIn(newSandbox(t), db)
		var statements atomic.Int32
		db.inject(func(string) error {
			statements.Add(1)
			return driver.ErrBadConn
		})
		db.send("a", "1")
		time.Sleep(10 * time.Second)
		if n := statements.Load(); n > 50 {
			t.Errorf("got %d statements in 10 s, want at most 50", n)
		}
		db.heal()
		time.Sleep(5 * time.Second)
		equal(t, "text", r.text("a"), "1")
	})
}

// After a dump and a restore, the tables and their transactions have other IDs.
func TestWatermill576RelayGoesOnAfterARestore(t *testing.T) {
	t.Parallel()
	direct, _ := newCounter(t)
	db := connect(t, direct, 4, func(c *pgx.ConnConfig) { c.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement })
	r := relayIn(newSandbox(t), db)
	db.send("a", "1", "2")
	check(r.Flush(t.Context()))
	restore := exec.CommandContext(t.Context(), "psql", "--single-transaction", "--set=ON_ERROR_STOP=1", direct)
	dump := must(exec.CommandContext(t.Context(), "pg_dump", "--clean", "--table=troupe_outbox", direct).Output())
	restore.Stdin = strings.NewReader(string(dump) + "ALTER TABLE public.troupe_outbox ALTER id RESTART;")
	must(restore.Output())
	db.send("a", "3")
	eventually(t, "the messages", func() bool { return r.text("a") == "123" })
}

// More steps than connections each need a second connection.
func TestPgTimetable218StepsThatUseThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := open(t, true)
		r := join(t, db.faulty, adapter(withSQL).flow(func(ctx context.Context, _ execute, _ int) error {
			time.Sleep(time.Second)
			_, err := db.faulty.ExecContext(ctx, `SELECT 1`)
			return err
		}, entity.Attempts(1), entity.Timeout(time.Minute)))
		startAll(t, r, 1, 20)
		equal(t, "outcomes", outcomes(t, r, 1, 20), "map[done:20]")
	})
}

// A plainConnector's driver leaves a transaction open if SQLite refuses its commit.
type plainConnector struct{ driver.Connector }

func (c plainConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	return plainConn{conn}, err
}

type plainConn struct{ driver.Conn }

func (c plainConn) exec(statement string) error { return c.Conn.(sqlite.Conn).Raw().Exec(statement) }
func (c plainConn) Begin() (driver.Tx, error)   { return c, c.exec(`BEGIN`) }
func (c plainConn) Commit() error               { return c.exec(`COMMIT`) }
func (c plainConn) Rollback() error             { return c.exec(`ROLLBACK`) }

func TestPGAdapter1836FailedCommitLeavesNoTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{DB: sql.OpenDB(plainConnector{must(new(sqlite.SQLite).OpenConnector(":memory:"))})}
		t.Cleanup(func() { check(db.Close()) })
		db.SetMaxOpenConns(1)
		must(db.Exec(`PRAGMA foreign_keys = on`))
		must(db.Exec(`CREATE TABLE rows (id int PRIMARY KEY, parent int REFERENCES rows DEFERRABLE INITIALLY DEFERRED)`))
		got := run(t, join(t, db.DB, adapter(withSQL).flow(executing(`INSERT INTO rows VALUES (1, 2)`))))
		contains(t, got, "FOREIGN KEY")
		equal(t, "rows", db.count("rows"), 0)
	})
}
