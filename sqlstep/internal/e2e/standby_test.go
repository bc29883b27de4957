//go:build (full || acceptance) && unix

package e2e

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A pair is a primary with a synchronous standby. The role of its application can only use the tables.
type pair struct {
	t                *testing.T
	primary, standby *postgrestest.Server
	admin            *database
	app              *database // follows a failover
	socket           atomic.Pointer[string]
	pooled           bool
}

// An outage is a way to lose the standby, together with one to reach the database.
type outage struct {
	frozen  bool // the standby stays connected
	pooled  bool
	wrap    func(driver.Connector, *database) driver.Connector // may be nil
	adapter adapter
}

var outages = map[string]outage{
	"stopped":             {adapter: withSQL},
	"frozen, wrapped pgx": {frozen: true, adapter: withSQL, wrap: func(c driver.Connector, d *database) driver.Connector { return faultyConnector{c, d} }},
	"frozen, PgBouncer":   {frozen: true, pooled: true, adapter: withPgx},
}

// An opaqueConnector stands for a driver other than pgx.
type opaqueConnector struct{ driver.Connector }

func (c opaqueConnector) Connect(ctx context.Context) (driver.Conn, error) {
	type hidden interface{ driver.Conn }
	conn, err := c.Connector.Connect(ctx)
	return struct{ hidden }{conn}, err
}

func newPair(t *testing.T, o outage) *pair {
	p := &pair{t: t, primary: pgtest.New(t), pooled: o.pooled}
	p.admin = connect(t, p.primary.URL(), 2)
	must(p.admin.Exec(sqlstep.Schema + ";" + outbox.Schema + `; CREATE TABLE effects (name text); CREATE ROLE app LOGIN;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app;
		ALTER ROLE app SET client_min_messages = error`))
	p.standby = p.primary.Standby(t)
	must(p.admin.Exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`))
	must(p.admin.Exec(`SELECT pg_reload_conf()`))
	eventually(t, "a synchronous standby", func() bool { return p.admin.count(`pg_stat_replication WHERE sync_state = 'sync'`) == 1 })
	must(p.admin.Exec(`CHECKPOINT`)) // its process tells the others to wait for standbys
	p.pointAt(p.primary)
	var config pgx.ConnConfig
	p.app = connect(t, strings.Replace(p.primary.URL(), "user=postgres", "user=app", 1), 4, func(c *pgx.ConnConfig) {
		c.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, *p.socket.Load())
		}
		config = *c
	})
	if o.wrap != nil {
		p.app.faulty = sql.OpenDB(o.wrap(stdlib.GetConnector(config), p.app))
		p.app.faulty.SetMaxIdleConns(0) // the wrapper hides that a connection is broken
	}
	return p
}

func (p *pair) pointAt(s *postgrestest.Server) {
	url := s.URL()
	if p.pooled {
		url = s.PgBouncer(p.t, "transaction", "query_wait_timeout = 1")
	}
	p.socket.Store(new(must(pgx.ParseConfig(url)).Host + "/.s.PGSQL.5432"))
}

// loseStandby ends replication. From then on each wait for the standby is cancelled, as by a client's timeout.
func (p *pair) loseStandby(o outage) (failOver func()) {
	var sender int
	check(p.admin.QueryRow(`SELECT pid FROM pg_stat_replication`).Scan(&sender))
	signal := func(pid int, s syscall.Signal) { _ = must(os.FindProcess(pid)).Signal(s) } // it may have ended
	if o.frozen {
		signal(sender, syscall.SIGSTOP)
	} else {
		signal(p.standby.PID(), syscall.SIGQUIT)
		eventually(p.t, "the standby to stop", func() bool { return p.admin.count(`pg_stat_replication`) == 0 })
	}
	var cancelling sync.WaitGroup
	ctx, cancel := context.WithCancel(p.t.Context())
	cancelling.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			must(p.admin.Exec(`SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`))
		}
	})
	losePrimary := sync.OnceFunc(func() {
		cancel()
		cancelling.Wait()
		signal(p.primary.PID(), syscall.SIGQUIT)
		if o.frozen {
			signal(sender, syscall.SIGKILL)
		}
		check(p.primary.Close())
	})
	p.t.Cleanup(losePrimary)
	return func() {
		losePrimary()
		check(p.standby.Restart())
		p.admin = connect(p.t, p.standby.URL(), 2)
		must(p.admin.Exec(`SELECT pg_promote()`))
		p.pointAt(p.standby)
	}
}

func onEachOutage(t *testing.T, test func(*testing.T, *pair, outage)) {
	t.Parallel()
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newPair(t, o), o)
		})
	}
}

func TestFailoverNeitherRepeatsNorInventsAMessage(t *testing.T) {
	onEachOutage(t, func(t *testing.T, p *pair, o outage) {
		r := relayIn(newSandbox(t), p.app)
		// While its trigger fails, the relay cannot delete the rows that it has sent.
		must(p.admin.Exec(`CREATE TABLE undeletable AS SELECT 1;
			CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS
				$$ BEGIN ASSERT NOT EXISTS (SELECT FROM undeletable); RETURN NULL; END $$;
			CREATE TRIGGER refuse BEFORE DELETE ON troupe_outbox EXECUTE FUNCTION refuse()`))
		p.admin.send("a", "1", "2")
		eventually(t, "the messages", func() bool { return r.text("a") == "12" })

		failOver := p.loseStandby(o)
		must(p.admin.Exec(`DELETE FROM undeletable`))
		p.admin.send("a", "lost")
		for deleted, tries := false, 0; !deleted || tries < 3; tries++ {
			deleted = p.admin.count("troupe_outbox") <= 1
			contains(t, fmt.Sprint(r.Flush(t.Context())), "standby")
		}

		failOver()
		equal(t, "rows on the promoted standby", p.admin.count("troupe_outbox"), 2)
		must(p.admin.Exec(`DELETE FROM undeletable`))
		p.admin.send("a", "3")
		eventually(t, "the last message", func() bool { return strings.HasSuffix(r.text("a"), "3") })
		equal(t, "text", r.text("a"), "123")
	})
}

func TestStepEndsOnlyWithWhatAFailoverKeeps(t *testing.T) {
	onEachOutage(t, func(t *testing.T, p *pair, o outage) {
		const retried, lastAttempt, refused = 1, 2, 3
		r := join(t, p.app.faulty, workflow.New("w", func(w workflow.Ctx, input int) (string, error) {
			options := []entity.Option{entity.Backoff(20*time.Millisecond, 100*time.Millisecond)}
			if input == lastAttempt {
				options = append(options, entity.Attempts(1))
			}
			return o.adapter(w, func(_ context.Context, do execute) error {
				if input == refused {
					return errRefused
				}
				return do(fmt.Sprintf(`INSERT INTO effects VALUES ('%d')`, input))
			}, options...)
		}))
		startAll(t, r, 0, 0)
		equal(t, "with the standby", outcomes(t, r, 0, 0), "map[done:1]")

		failOver := p.loseStandby(o)
		startAll(t, r, retried, refused)
		for id := retried; id <= refused; id++ {
			eventually(t, "three attempts", func() bool {
				run := must(r.Status(t.Context(), fmt.Sprint(id)))
				if run.Status.Finished() {
					t.Fatalf("run %d is %s without the standby", id, run.Status)
				}
				return len(run.Pending) == 1 && run.Pending[0].Failures >= 3
			})
		}
		equal(t, "effects on the primary", p.admin.count("effects"), 3)

		failOver()
		equal(t, "retried", outcomes(t, r, retried, retried), "map[done:1]")
		contains(t, outcomes(t, r, refused, refused), "refused")
		succeeded := outcomes(t, r, lastAttempt, lastAttempt) == "map[done:1]"
		equal(t, "effect of the last attempt", p.admin.count(`effects WHERE name = '2'`) == 1, succeeded)
		equal(t, "other effects", p.admin.count(`effects WHERE name <> '2'`), 2)
	})
}

func TestJoinRefusesADriverThatCannotSeeACancelledWait(t *testing.T) {
	native := stdlib.GetConnector(*must(pgx.ParseConfig(pgtest.New(t).URL())))
	admin := sql.OpenDB(native)
	t.Cleanup(func() { check(admin.Close()) })
	join := func(connector driver.Connector) (steps, relay error) {
		t.Run("join", func(t *testing.T) {
			db := sql.OpenDB(connector)
			t.Cleanup(func() { check(db.Close()) })
			troupetest.New(t, 1, func(n *troupe.Node) (int, error) {
				steps = sqlstep.Join(t.Context(), n, db)
				_, relay = outbox.Join(t.Context(), n, db)
				return 0, nil
			}, withStore(store.NewMemory()))
		})
		return steps, relay
	}
	check(errors.Join(join(opaqueConnector{native})))
	early := appsql.DB{DB: sql.OpenDB(opaqueConnector{native}), Postgres: true}
	t.Cleanup(func() { check(early.Close()) })
	check(early.Confirm(t.Context(), "true"))

	// With this synchronous_commit, the commits of Join need no standby.
	for _, statement := range []string{`ALTER SYSTEM SET synchronous_commit = local`, `ALTER SYSTEM SET synchronous_standby_names = 'absent'`, `SELECT pg_reload_conf()`} {
		must(admin.ExecContext(t.Context(), statement))
	}
	eventually(t, "the new setting", func() (replicated bool) {
		check(admin.QueryRowContext(t.Context(), `SELECT `+appsql.Replicated).Scan(&replicated))
		return replicated
	})
	check(errors.Join(join(native)))
	check(errors.Join(join(faultyConnector{native, new(database)})))
	steps, relay := join(opaqueConnector{native})
	for name, err := range map[string]error{"sqlstep.Join": steps, "outbox.Join": relay, "a pool that has joined earlier": early.Confirm(t.Context(), "true")} {
		if !strings.Contains(fmt.Sprint(err), "use the driver of pgx") {
			t.Errorf("%s: got %v, want a refusal that names pgx", name, err)
		}
	}
}
