//go:build full || acceptance

package postgres

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

const (
	ownConns   = defaultConns + reservedConns
	grownConns = ownConns + 3 // with five processors
)

// A tenant is an unprivileged role with a database of the same name.
type tenant struct {
	t         *testing.T
	name, url string
	admin     *pgxpool.Pool
}

func newTenant(t *testing.T, server *postgrestest.Server) tenant {
	admin, err := pgxpool.New(t.Context(), server.URL())
	must(t, err)
	t.Cleanup(admin.Close)
	name := fmt.Sprint("tenant", schemas.Add(1))
	a := tenant{t, name, server.URL() + "&user=" + name + "&dbname=" + name, admin}
	a.exec(`CREATE ROLE NAME LOGIN`)
	a.exec(`CREATE DATABASE NAME OWNER NAME`)
	return a
}

func (a tenant) exec(sql string) {
	_, err := a.admin.Exec(a.t.Context(), strings.ReplaceAll(sql, "NAME", a.name))
	must(a.t, err)
}

func (a tenant) conns() (n int) {
	must(a.t, a.admin.QueryRow(a.t.Context(), `SELECT count(*) FROM pg_stat_activity WHERE usename = $1`, a.name).Scan(&n))
	return n
}

func (a tenant) await(conns int) {
	a.t.Helper()
	eventually(a.t, fmt.Sprint(conns, " connections"), func() bool { return a.conns() == conns })
}

func (a tenant) stayWithin(conns int) {
	a.t.Helper()
	for range 8 {
		time.Sleep(growEvery / 2)
		if got := a.conns(); got > conns {
			a.t.Fatalf("%d connections, want at most %d", got, conns)
		}
	}
}

// keepBusy has callers use the data pool until stop, which returns how many calls have failed.
func keepBusy(t *testing.T, s *Store, callers int) (stop func() int64) {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var failed atomic.Int64
	for range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				var q script
				q.add(`SELECT pg_sleep(0.05)`)
				if err := s.data.run(context.WithoutCancel(ctx), &q); err != nil {
					failed.Add(1)
					time.Sleep(50 * time.Millisecond)
				}
			}
		})
	}
	t.Cleanup(all.Wait)
	return func() int64 {
		cancel()
		all.Wait()
		return failed.Load()
	}
}

func noneFailed(t *testing.T, stop func() int64) {
	t.Helper()
	if failed := stop(); failed > 0 {
		t.Errorf("%d calls have failed", failed)
	}
}

func TestPoolGrowth(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(5))
	server := pgtest.New(t)
	for name, test := range map[string]func(*testing.T, tenant){
		"follows the load":       growthFollowsLoad,
		"chosen size":            chosenSizeIsTheLimit,
		"full server":            growthYieldsToOtherClients,
		"role and database":      growthKeepsOtherLimits,
		"refused extra":          refusedExtraIsNoError,
		"refused own":            refusedOwnIsNoError,
		"terminated connections": growthSurvivesTermination,
		"frozen node":            serverTakesExtrasBack,
		"slow login":             lateConnectionIsNotLeaked,
		"lifetime":               busyExtrasAreRenewed,
	} {
		t.Run(name, func(t *testing.T) { test(t, newTenant(t, server)) })
	}
	t.Run("behind a pooler", func(t *testing.T) {
		s := opened(t, Config{URL: server.PgBouncer(t, "session")})
		if share, err := s.grower.usedShare(t.Context()); share != 1 || err != nil {
			t.Errorf("the used share is %v, %v; want 1", share, err)
		}
	})
}

func growthFollowsLoad(t *testing.T, a tenant) {
	s := opened(t, Config{URL: a.url})
	light := keepBusy(t, s, defaultConns)
	a.stayWithin(ownConns)
	heavy := keepBusy(t, s, 20)
	a.await(grownConns)
	a.stayWithin(grownConns)
	noneFailed(t, heavy)
	a.await(ownConns)
	noneFailed(t, light)

	keepBusy(t, s, 20)
	a.await(grownConns)
	must(t, s.Close())
	if open := s.grower.closeUnusable(); open != 0 {
		t.Errorf("%d extra connections are open after Close", open)
	}
	a.await(0)
}

func chosenSizeIsTheLimit(t *testing.T, a tenant) {
	pool, err := pgxpool.New(t.Context(), a.url+"&pool_max_conns=4")
	must(t, err)
	t.Cleanup(pool.Close)
	for _, c := range []Config{{URL: a.url, MaxConns: 4}, {URL: a.url + "&pool_max_conns=4"}, {Pool: pool}} {
		defer noneFailed(t, keepBusy(t, opened(t, c), 20))
	}
	a.await(3 * ownConns)
	a.stayWithin(3 * ownConns)
}

// Other clients take all but the room for a second node's own connections.
func growthYieldsToOtherClients(t *testing.T, a tenant) {
	defer noneFailed(t, keepBusy(t, opened(t, Config{URL: a.url}), 20))
	a.await(grownConns)
	const usable, ofAdmin = 97, 1
	for range usable - ofAdmin - 2*ownConns {
		conn, err := pgx.ConnectConfig(t.Context(), a.admin.Config().ConnConfig)
		must(t, err)
		defer conn.Close(t.Context())
	}
	second := opened(t, Config{URL: a.url})
	defer noneFailed(t, keepBusy(t, second, 20))
	eventually(t, "the second node's pool", func() bool { return second.data.conns.Stat().AcquiredConns() == defaultConns })
}

func growthKeepsOtherLimits(t *testing.T, a tenant) {
	a.exec(`ALTER ROLE NAME CONNECTION LIMIT 14`)
	defer noneFailed(t, keepBusy(t, opened(t, Config{URL: a.url}), 20))
	a.await(7)
	a.stayWithin(7)
	a.exec(`ALTER DATABASE NAME CONNECTION LIMIT 10`)
	a.await(ownConns)
}

func refusedExtraIsNoError(t *testing.T, a tenant) {
	s := opened(t, Config{URL: a.url})
	defer noneFailed(t, keepBusy(t, s, defaultConns))
	a.await(ownConns)
	a.exec(`ALTER ROLE NAME NOLOGIN`)
	defer noneFailed(t, keepBusy(t, s, 20))
	a.stayWithin(ownConns)
	if problems := s.health.problems(); len(problems) > 0 {
		t.Errorf("problems: %+v", problems)
	}
}

func refusedOwnIsNoError(t *testing.T, a tenant) {
	s := opened(t, Config{URL: a.url})
	a.exec(`ALTER ROLE NAME CONNECTION LIMIT 0`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := s.data.run(ctx, new(script)); err == nil || !strings.Contains(err.Error(), "too many connections") {
		t.Errorf("a call that gets no connection in time: %v", err)
	}
	defer noneFailed(t, keepBusy(t, s, defaultConns))
	time.Sleep(4 * refusedEvery)
	a.exec(`ALTER ROLE NAME CONNECTION LIMIT -1`)
	a.await(ownConns)
}

func growthSurvivesTermination(t *testing.T, a tenant) {
	s := opened(t, Config{URL: a.url})
	stop := keepBusy(t, s, 20)
	a.await(grownConns)
	a.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'NAME' AND query LIKE '%pg_sleep%'`)
	time.Sleep(growEvery)
	a.await(grownConns)
	if failed := stop(); failed > grownConns {
		t.Errorf("%d calls have failed, want at most one for each connection", failed)
	}
}

func serverTakesExtrasBack(t *testing.T, a tenant) {
	settings, err := Config{URL: a.url}.settings()
	must(t, err)
	g := grower{extra: new(extraConns), config: settings.ConnConfig}
	must(t, g.connect(t.Context()))
	conn := g.extra.idle[0]
	defer conn.Close(t.Context())
	want := 0
	if strings.HasPrefix(conn.PgConn().ParameterStatus("server_version"), "13") {
		want = 1
	}
	a.await(want)
}

func lateConnectionIsNotLeaked(t *testing.T, a tenant) {
	settings, err := Config{URL: a.url + "&post_auth_delay=2"}.settings()
	must(t, err)
	g := grower{extra: new(extraConns), config: settings.ConnConfig}
	if err := g.connect(t.Context()); !errors.Is(err, context.DeadlineExceeded) || g.extra.open != 0 {
		t.Fatalf("error %v with %d connections, want a timeout and none", err, g.extra.open)
	}
	time.Sleep(2 * time.Second) // the server completes the login
	a.await(0)
}

func busyExtrasAreRenewed(t *testing.T, a tenant) {
	defer noneFailed(t, keepBusy(t, opened(t, Config{URL: a.url + "&pool_max_conn_lifetime=3s"}), 20))
	eventually(t, "an extra connection", func() bool { return a.conns() > ownConns })
	grown := time.Now()
	eventually(t, "only newer connections", func() bool {
		var old int
		must(t, a.admin.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
			WHERE usename = $1 AND backend_start < $2 AND query LIKE '%pg_sleep%'`, a.name, grown).Scan(&old))
		return old == 0
	})
}
