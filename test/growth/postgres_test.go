//go:build full || acceptance

package growth

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A database is a PostgreSQL server with pg_stat_statements.
type database struct{ url string }

type cost struct{ buffers, rows int64 }

func newDatabase(t *testing.T) database {
	server := pgtest.New(t)
	d := database{server.URL()}
	d.exec(t, `ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements`)
	check(t, server.Restart())
	d.exec(t, `CREATE EXTENSION pg_stat_statements`)
	return d
}

// exec runs statements in a session that lasts as long as the test.
func (d database) exec(t *testing.T, sql string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), d.url)
	check(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	_, err = conn.Exec(t.Context(), sql)
	check(t, err)
	return conn
}

func (d database) beginBackup(t *testing.T) {
	d.exec(t, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`)
}

func (d database) open(t *testing.T) *postgres.Store {
	url := d.url + "&pool_max_conn_idle_time=1h" // a new session reads a thousand buffers of the catalog
	db, err := postgres.Open(t.Context(), postgres.Config{URL: url, MaxConns: 2, Timeout: time.Minute})
	check(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func (d database) measure(t *testing.T, f func()) (c cost) {
	conn := d.exec(t, `SELECT pg_stat_statements_reset()`)
	f()
	var costliest string
	check(t, conn.QueryRow(t.Context(), `
SELECT sum(buffers), sum(rows), array_to_string((array_agg(concat_ws(' ', buffers, rows, left(query, 90)) ORDER BY buffers DESC))[:2], '; ')
FROM (SELECT shared_blks_hit + shared_blks_read AS buffers, rows, query FROM pg_stat_statements) s`).Scan(&c.buffers, &c.rows, &costliest))
	t.Logf("%+v, mostly: %s", c, strings.Join(strings.Fields(costliest), " "))
	return c
}

// costs returns those of each phase for a database with n of everything. The nodes run in virtual time.
func costs(t *testing.T, n int) map[string]cost {
	d, all := newDatabase(t), map[string]cost{}
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func() store.Store { return d.open(t) })
		defer s.Close()
		s.addAccounts("account", n)
		s.addDeadLetters(n)
		for _, status := range []workflow.Status{workflow.Waiting, workflow.Stalled, workflow.Succeeded, workflow.Failed, workflow.Cancelled, workflow.Terminated} {
			s.addRuns(status, n)
		}
		time.Sleep(80 * time.Second)
		s.deploy()
		if letters, runs := s.deadLetters(0), len(s.find(workflow.Filter{})); letters != n || runs != 6*n {
			t.Fatalf("%d dead letters and %d runs, want %d and %d", letters, runs, n, 6*n)
		}
		d.exec(t, `VACUUM ANALYZE`)
		phases := func(suffix string) {
			all["an idle minute"+suffix] = d.measure(t, idleMinute)
			all["a leave"+suffix] = d.measure(t, func() { check(t, s.Leave(1)); idleMinute() })
			all["a restart"+suffix] = d.measure(t, func() { check(t, s.Restart(1)); idleMinute() })
		}
		phases("")
		d.beginBackup(t)
		s.addAccounts("late", 100)
		d.exec(t, `UPDATE troupe.journal_results SET expires = expires - interval '2 days'`)
		time.Sleep(70 * time.Second) // each node passes the expired keys once
		phases(" beside a backup")
		s.addRuns(workflow.Running, n) // a node that takes these over must load them, so only their waiting is measured
		idleMinute()
		all["a minute's wait for a limit"] = d.measure(t, idleMinute)
	})
	return all
}

func TestTenTimesTheDataCostsNoMore(t *testing.T) {
	tier.Need(t, tier.Long)
	const n = 150
	small, large := costs(t, n), costs(t, 10*n)
	for phase, c := range small {
		if l := large[phase]; 2*l.buffers > 3*c.buffers || 2*l.rows > 3*c.rows {
			t.Errorf("%s costs %+v, and %+v with ten times the data; want at most 1.5 times as much", phase, c, l)
		}
	}
}

func TestCleanupPassesDeadRowsOnce(t *testing.T) {
	d := newDatabase(t)
	db, ring := d.open(t), driver.TypeID{Cluster: "c", Type: "t"}
	d.exec(t, `
INSERT INTO troupe.journal_results SELECT 'c', 't', i % 100, i, now() - interval '1 day' + i / 7 * interval '1 ms', '' FROM generate_series(1, 20100) i;
INSERT INTO troupe.shards (cluster, type, shard, term, n, deleted, position_floor) VALUES ('c', 't', '0', 1, 1, 0, 20100);
INSERT INTO troupe.journal_retained SELECT id, i, 'e', i, now(), 0, 'n', '' FROM troupe.shards, generate_series(1, 20100) i`)
	d.beginBackup(t)
	for what, remove := range map[string]func(int) (int, error){
		"keys":   func(limit int) (int, error) { return db.ExpireResults(t.Context(), limit) },
		"events": func(limit int) (int, error) { return db.ReleaseEvents(t.Context(), ring, limit) },
	} {
		for i, batch := range []struct{ limit, want int }{{20_000, 20_000}, {10, 10}, {85, 85}, {16, 5}, {16, 0}} {
			c := d.measure(t, func() {
				if n, err := remove(batch.limit); n != batch.want || err != nil {
					t.Errorf("batch %d removes %d %s (%v), want %d", i, n, what, err, batch.want)
				}
			})
			if limit := int64(100 + 8*batch.want); c.buffers > limit {
				t.Errorf("batch %d of %s reads %d buffers, want at most %d", i, what, c.buffers, limit)
			}
		}
	}
}

func TestPurgeSkipsEntitiesThatWereNeverDeleted(t *testing.T) {
	d := newDatabase(t)
	db := d.open(t)
	d.exec(t, `INSERT INTO troupe.journal_snapshots SELECT 'c', 't', i, 2, 2 * (i = 9999)::int, 0, 'n', '' FROM generate_series(1, 20000) i; ANALYZE`)
	for _, want := range []int{1, 0} {
		c := d.measure(t, func() {
			next, purged, err := db.Purge(t.Context(), driver.TypeID{Cluster: "c", Type: "t"}, "", driver.MaxPage, time.Now())
			if next != "" || purged != want || err != nil {
				t.Errorf("Purge = %q, %d, %v; want the end and %d", next, purged, err, want)
			}
		})
		if want == 0 && c.buffers > 50 {
			t.Errorf("a pass reads %d buffers, want at most 50", c.buffers)
		}
	}
}

func TestPurgeReadsALiveEntityOnce(t *testing.T) {
	d := newDatabase(t)
	db := d.open(t)
	pass := func(want int) {
		t.Helper()
		total := 0
		for after, more := "", true; more; more = after != "" {
			next, purged, err := db.Purge(t.Context(), driver.TypeID{Cluster: "c", Type: "t"}, after, driver.MaxPage, time.Now())
			check(t, err)
			after, total = next, total+purged
		}
		if total != want {
			t.Errorf("a pass purges %d entities, want %d", total, want)
		}
	}
	// All were created after a purge: the odd ones have a state, and the even ones are event-sourced.
	d.exec(t, `INSERT INTO troupe.journal_snapshots SELECT 'c', 't', i, 5 + i % 2, 5, 0, 'n', (ARRAY['\xff', ''])[1 + i % 2]::bytea FROM generate_series(1, 20000) i; ANALYZE`)
	const deletion = `UPDATE troupe.journal_snapshots SET seq = 9, origin = 9, data = '' WHERE entity IN `
	commit := d.exec(t, `BEGIN; `+deletion+`('7')`)
	d.measure(t, func() { pass(0) }) // it does not wait for that commit
	_, err := commit.Exec(t.Context(), `COMMIT; `+deletion+`('8', '9')`)
	check(t, err)
	pass(3)
	if c := d.measure(t, func() { pass(0) }); c.buffers > 200 {
		t.Errorf("a pass reads %d buffers before a vacuum, want at most 200", c.buffers)
	}
	d.exec(t, `VACUUM`)
	if c := d.measure(t, func() { pass(0) }); c.buffers > 50 {
		t.Errorf("a pass reads %d buffers, want at most 50", c.buffers)
	}
}

func TestJoinsLeaveNoLeasesBehind(t *testing.T) {
	d := newDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func() store.Store { return d.open(t) })
		defer s.Close()
		var names [2][]string
		for i := range names {
			conn := d.exec(t, `UPDATE troupe.leases SET until = until - interval '1 hour'`)
			s.deploy()
			check(t, conn.QueryRow(t.Context(), `SELECT array_agg(name) FROM troupe.leases`).Scan(&names[i]))
		}
		if len(names[1]) > len(names[0]) {
			t.Errorf("the leases are %q, and after another deployment %q; want no more", names[0], names[1])
		}
	})
}

func TestPaymentsToOneMerchantStayLevelBesideABackup(t *testing.T) {
	d := newDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		parties := entity.Stored[string]("party")
		receive := entity.Method(parties, "receive", func(s *string, c entity.Ctx, _ int) (int, error) {
			*s = fmt.Sprintf("%1000d", c.Seq())
			return 0, nil
		})
		var client *entity.Client[string]
		pay := entity.Transaction(parties, "pay", func(s *string, c entity.Ctx, _ int) (int, error) {
			*s += "."
			return receive(c, client, "merchant", 0)
		})
		db := d.open(t)
		client = troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[string], error) {
			return parties.Join(n, entity.Sharding{Shards: 4})
		},
			func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		d.beginBackup(t)
		var rounds [10]cost
		for round := range rounds {
			rounds[round] = d.measure(t, func() {
				for i := range 100 {
					_, err := pay(t.Context(), client, fmt.Sprint("az"[i%2:], round, "-", i), 0) // sorts before or after the merchant
					check(t, err)
				}
			})
		}
		if early, late := rounds[3].buffers, rounds[9].buffers; 2*late > 3*early { // the indexes get deeper at first
			t.Errorf("100 payments read %d buffers, and %d after 600 more; want at most 1.5 times as many", early, late)
		}
	})
}

func TestARunTakesAFewKilobytes(t *testing.T) {
	tier.Need(t, tier.Long)
	d := newDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		const runs = 1000
		s := start(t, func() store.Store { return d.open(t) })
		defer s.Close()
		size := func() (bytes int) {
			const sum = `SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables`
			check(t, d.exec(t, `VACUUM`).QueryRow(t.Context(), sum).Scan(&bytes))
			return bytes
		}
		add := func(ctx context.Context, a *app, id string) error { return a.runs.Start(ctx, id, workflow.Running) }
		s.each("first", 100, add)
		time.Sleep(10 * time.Second)
		before := size()
		s.each("order", runs, add)
		idleMinute()
		each := (size() - before) / runs
		t.Log(each, "bytes for each run")
		if done := s.exported.Load(); each > 5000 || done != runs+100 {
			t.Errorf("%d runs with one step take %d bytes each, want %d and at most 5,000", done, each, runs+100)
		}
	})
}
