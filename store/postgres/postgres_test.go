package postgres

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
)

var schemas atomic.Int64

// fresh is a configuration with an empty schema.
func fresh(t testing.TB) Config {
	pgtest.Require(t, errShared)
	return Config{URL: shared.URL(), MaxConns: 4, Schema: fmt.Sprintf(`Schema "%d"`, schemas.Add(1))}
}

func connect(t testing.TB, c Config) *Store {
	t.Helper()
	s, err := Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestStore(t *testing.T) {
	storetest.Run(t, func(t testing.TB) storetest.Harness {
		c := fresh(t)
		w := &watch{t: t, config: c}
		w.install()
		return storetest.Harness{
			Open:   func(t testing.TB) store.Store { return connect(t, c) },
			Tick:   w.set,
			Backup: func(t testing.TB) func() { return backUp(t, c) },
			Restart: func(t testing.TB) {
				if err := shared.Restart(); err != nil {
					t.Fatal(err)
				}
			},
		}
	})
}

// backUp copies the rows of a schema's tables, and returns a function that puts them back.
func backUp(t testing.TB, c Config) (restore func()) {
	forEachTable := func(statements string) {
		conn, err := pgx.Connect(t.Context(), c.URL)
		must(t, err)
		defer conn.Close(t.Context())
		_, err = conn.Exec(t.Context(), `SET search_path = `+pgx.Identifier{c.Schema}.Sanitize()+`;
			SET session_replication_role = replica;
			DO $$ DECLARE name text; BEGIN
				FOREACH name IN ARRAY '{shards,journal_events,journal_batches,journal_fences}'::text[] LOOP
					EXECUTE format('`+statements+`', name, 'backup_' || name);
				END LOOP;
			END $$`)
		must(t, err)
	}
	forEachTable(`CREATE TABLE %2$I AS TABLE %1$I`)
	return func() { forEachTable(`DELETE FROM %1$I; INSERT INTO %1$I OVERRIDING SYSTEM VALUE TABLE %2$I`) }
}

// A watch replaces the clock of a schema by one that the test sets.
type watch struct {
	t      testing.TB
	config Config
	conn   *pgx.Conn
}

func (w *watch) install() {
	s := connect(w.t, w.config)
	defer s.Close()
	for _, q := range []string{
		`CREATE TABLE test_clock (at timestamptz NOT NULL)`,
		`INSERT INTO test_clock VALUES (clock_timestamp())`,
		`CREATE OR REPLACE FUNCTION clock() RETURNS timestamptz LANGUAGE sql VOLATILE AS 'SELECT at FROM test_clock'`,
	} {
		var change script
		change.add(q)
		if err := s.control.run(w.t.Context(), &change); err != nil {
			w.t.Fatal(err)
		}
	}
	w.t.Cleanup(func() {
		if w.conn != nil {
			_ = w.conn.Close(w.t.Context())
		}
	})
}

func (w *watch) set(t testing.TB, now time.Time) {
	for range 2 { // the server may have been restarted
		if w.conn == nil || w.conn.IsClosed() {
			var err error
			if w.conn, err = pgx.Connect(t.Context(), w.config.URL); err != nil {
				t.Fatal(err)
			}
		}
		_, err := w.conn.Exec(t.Context(), `UPDATE `+pgx.Identifier{w.config.Schema, "test_clock"}.Sanitize()+` SET at = $1`, now)
		if err == nil {
			return
		}
		t.Log(err)
		_ = w.conn.Close(t.Context())
	}
	t.Fatal("the clock of the schema cannot be set")
}

func TestSmallestPool(t *testing.T) {
	c := fresh(t)
	c.MaxConns = 1
	s := connect(t, c)
	defer s.Close()
	if _, err := s.Bootstrap(t.Context(), "small", "id", time.Minute); err != nil {
		t.Error(err)
	}
}

// TestOpenOfManyAtOnce: nodes that start together make the tables once.
func TestOpenOfManyAtOnce(t *testing.T) {
	c := fresh(t)
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			s, err := Open(t.Context(), c)
			if err != nil {
				t.Error(err)
				return
			}
			_ = s.Close()
		})
	}
	wg.Wait()
}

// TestServerClock: without a test's clock, time is the server's.
func TestServerClock(t *testing.T) {
	s := connect(t, fresh(t))
	defer s.Close()
	h, err := s.Acquire(t.Context(), "lease", "a", time.Hour)
	if err != nil || h.Left <= 59*time.Minute || h.Left > time.Hour {
		t.Errorf("Acquire = %+v, %v; want an hour left", h, err)
	}
	if _, err := s.Renew(t.Context(), "lease", "a", h.Token, time.Millisecond); err != nil {
		t.Error(err)
	}
	for { // until the server's clock has gone on by a millisecond
		h, err := s.Holder(t.Context(), "lease")
		if err != nil {
			t.Fatal(err)
		}
		if h.Owner == "" {
			break
		}
	}
}

// TestDWN03PausedWriterDelaysNoSeat: who is stopped while it writes to a shard keeps
// nobody from locking it, and the ring from nothing.
func TestDWN03PausedWriterDelaysNoSeat(t *testing.T) {
	c := fresh(t)
	next, paused := connect(t, c), connect(t, c)
	defer next.Close()
	defer paused.Close()
	ring, seat := driver.TypeID{Cluster: "c", Type: "Dad"}, driver.RingLease{Runner: "next"}
	before := driver.Ownership{Shard: ring.Shard("7"), Epoch: driver.Epoch{Term: 1, N: 1}}
	must(t, paused.Claim(t.Context(), before))
	execute(t, session(t, c), `BEGIN; SELECT FROM shards FOR UPDATE`)
	token, err := next.AcquireRingLease(t.Context(), ring, seat, time.Hour)
	must(t, err)
	locks, err := next.LockShards(t.Context(), ring, seat.Runner, token, []string{"7", "8"})
	if err != nil || len(locks) != 2 {
		t.Errorf("Take meanwhile = %v, %v; want both shards", locks, err)
	}
	must(t, next.RenewRingLease(t.Context(), ring, seat, token, time.Hour))
}

func BenchmarkPut(b *testing.B) {
	s := connect(b, fresh(b))
	defer s.Close()
	storetest.BenchmarkPut(b, s)
}

func BenchmarkLocks(b *testing.B) {
	s := connect(b, fresh(b))
	defer s.Close()
	storetest.BenchmarkLocks(b, s)
}

// TestStandbyIsRefused: its answers may be old.
func TestStandbyIsRefused(t *testing.T) {
	c := fresh(t)
	connect(t, c).Close()
	c.URL += "&default_transaction_read_only=on"
	s, err := Open(t.Context(), c)
	if err == nil {
		_ = s.Close()
		t.Fatal("Open of a server that is read only = nil")
	}
	if !strings.Contains(err.Error(), "read only") {
		t.Errorf("Open of a server that is read only = %v; want an error that says so", err)
	}
}

func TestBadConfig(t *testing.T) {
	for what, c := range map[string]Config{
		"no URL":              {},
		"a broken URL":        {URL: "postgres://a:secret@b:port/"},
		"a negative time-out": {URL: "host=a", Timeout: -1},
		"a time-out for ever": {URL: "host=a", Timeout: 100 * time.Hour},
		"a negative pool":     {URL: "host=a", MaxConns: -1},
	} {
		s, err := Open(t.Context(), c)
		if !errors.Is(err, store.ErrBadArgument) || s != nil {
			t.Errorf("Open with %s = %v; want %v", what, err, store.ErrBadArgument)
		} else if strings.Contains(err.Error(), "secret") {
			t.Errorf("Open with %s = %v; want no password in it", what, err)
		}
	}
}
