//go:build full || acceptance

package e2e

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
)

// A link is the way to a distant database.
type link struct {
	requests atomic.Int64
	// The next renewal of a ring lease closes its connection, or is never answered.
	breakNext, hangNext atomic.Bool
}

// A slowConn counts round trips, and adds 30 ms of a bubble's time to each.
type slowConn struct {
	net.Conn
	*link
	sent, hung atomic.Bool
	timedOut   chan struct{}
	timeOut    sync.Once
}

func (c *slowConn) Write(b []byte) (int, error) {
	renewal := bytes.Contains(b, []byte("UPDATE seats"))
	if renewal && c.breakNext.Swap(false) {
		_ = c.Close()
	}
	if renewal && c.hangNext.Swap(false) {
		c.hung.Store(true)
	}
	if c.hung.Load() {
		return len(b), nil
	}
	c.sent.Store(true)
	return c.Conn.Write(b)
}

func (c *slowConn) SetDeadline(t time.Time) error {
	if c.hung.Load() && !t.IsZero() {
		c.timeOut.Do(func() { close(c.timedOut) })
	}
	return c.Conn.SetDeadline(t)
}

func (c *slowConn) Read(b []byte) (int, error) {
	if c.hung.Load() {
		<-c.timedOut
		return 0, os.ErrDeadlineExceeded
	}
	n, err := c.Conn.Read(b)
	if c.sent.Swap(false) {
		c.requests.Add(1)
		time.Sleep(30 * time.Millisecond)
	}
	return n, err
}

// openDistant opens a store whose clock stands still. Only a node can then end its leases, by the
// bubble's clock, so the speed of the machine does not matter.
func openDistant(t *testing.T, url, schema string, l *link) store.Store {
	config, err := pgxpool.ParseConfig(url + "&pool_max_conns=4")
	must(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return &slowConn{Conn: conn, link: l, timedOut: make(chan struct{})}, err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	must(t, err)
	t.Cleanup(pool.Close)
	db, err := postgres.Open(t.Context(), postgres.Config{Pool: pool, Schema: schema, Timeout: time.Minute})
	must(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = pool.Exec(t.Context(), `CREATE OR REPLACE FUNCTION `+schema+`.clock() RETURNS timestamptz
		LANGUAGE sql AS $$SELECT timestamptz '2000-01-01'$$`)
	must(t, err)
	return db
}

// idleRingRequests starts a node with ring types and uses each. It returns the requests of ten idle
// seconds, and checks that no lease is lost, also when a connection then breaks or hangs.
func idleRingRequests(t *testing.T, url string, types int) (idle int64) {
	used := min(types, 5)
	synctest.Test(t, func(t *testing.T) {
		var l link
		db := openDistant(t, url, "types"+strconv.Itoa(types), &l)
		node := troupetest.New[any](t, 1, nil, func(_ int, c *troupe.Config) { c.Store = db }).Node(0)
		var all []wallets
		for i := range types {
			all = append(all, join(t, node, walletType("w"+strconv.Itoa(i), 4, new(shard.Ring))))
		}
		for _, w := range all[:used] {
			credit(t, w, accounts(1), 1)
		}
		time.Sleep(3 * time.Second)
		before := l.requests.Load()
		time.Sleep(10 * time.Second)
		idle = l.requests.Load() - before
		for _, fault := range []*atomic.Bool{&l.breakNext, &l.hangNext} {
			fault.Store(true)
			time.Sleep(4 * time.Second)
			if fault.Load() {
				t.Error("no renewal has met the fault")
			}
		}
		expectFirstLeases(t, db, node.Name(), 0, types, 4)
		node.Kill()
		expectFirstLeases(t, db, node.Name(), used, types, 0) // a type with a running entity lets its lease expire
	})
	return idle
}

// expectFirstLeases checks that each ring has so many locks, all under its first lease.
func expectFirstLeases(t *testing.T, db store.Store, cluster string, from, to, want int) {
	var all sync.WaitGroup
	for i := from; i < to; i++ {
		all.Go(func() {
			ring := driver.TypeID{Cluster: cluster, Type: "w" + strconv.Itoa(i)}
			_, locks, err := db.Table(t.Context(), ring)
			if err != nil || len(locks) != want || want > 0 && locks[0].Token != 1 {
				t.Errorf("%v has the locks %v, %v; want %d with token 1", ring, locks, err, want)
			}
		})
	}
	all.Wait()
}

func TestRingRequestsDoNotGrowWithTypes(t *testing.T) {
	url := pgtest.New(t).URL()
	few := idleRingRequests(t, url, 2)
	for _, types := range []int{30, 120} {
		many := idleRingRequests(t, url, types)
		t.Logf("%d idle requests with %d types, %d with 2", many, types, few)
		if many > few+few/5 {
			t.Errorf("an idle node makes %d requests with %d types, and %d with 2", many, types, few)
		}
	}
}

// Each fault hits the rings whose type begins with "bad", and lasts until the test ends.
func TestOneRingsFaultDoesNotStopTheOthers(t *testing.T) {
	const bad = `(SELECT id FROM rings WHERE type LIKE 'bad%')`
	url := pgtest.New(t).URL()
	for i, tt := range []struct{ name, driver, fault string }{
		{"locked rings", "pgx", `BEGIN; SELECT FROM rings WHERE id IN ` + bad + ` FOR UPDATE`},
		{"locked leases", "pgx", `BEGIN; SELECT FROM seats WHERE ring IN ` + bad + ` FOR UPDATE`},
		{"rejected writes", "pgx", `ALTER TABLE seats ADD CHECK (ring > 2) NOT VALID; ALTER TABLE locks ADD CHECK (ring > 2)`},
		{"lost leases", "pgx", `DELETE FROM seats WHERE ring IN ` + bad},
		{"rejected writes", "sqlite3", `CREATE TRIGGER t BEFORE UPDATE ON seats WHEN new.ring IN ` + bad + ` BEGIN SELECT raise(ABORT, 'no'); END`},
		{"lost leases", "sqlite3", `DELETE FROM seats WHERE ring IN ` + bad},
	} {
		t.Run(tt.driver+" "+tt.name, func(t *testing.T) {
			db, session := openWithSession(t, tt.driver, url, "fault"+strconv.Itoa(i))
			var rings []driver.TypeID
			for _, name := range []string{"bad1", "bad2", "a", "b", "c", "d", "e", "f"} {
				rings = append(rings, driver.TypeID{Cluster: "c", Type: name})
				_, err := db.AcquireRingLease(t.Context(), rings[len(rings)-1], driver.RingLease{Runner: "r"}, time.Hour)
				must(t, err)
			}
			_, err := session.ExecContext(t.Context(), tt.fault)
			must(t, err)
			ctx, stop := context.WithCancel(t.Context())
			var failing, others sync.WaitGroup
			for _, r := range rings[:2] {
				failing.Go(func() {
					for ctx.Err() == nil && useRing(ctx, db, r, "x") != nil {
						time.Sleep(time.Millisecond)
					}
					if ctx.Err() == nil {
						t.Errorf("%v works despite the fault", r)
					}
				})
			}
			for _, r := range rings[2:] {
				others.Go(func() {
					if err := errors.Join(useRing(ctx, db, r, "1"), useRing(ctx, db, r, "2")); err != nil {
						t.Errorf("%v: %v", r, err)
					}
				})
			}
			others.Wait()
			stop()
			failing.Wait()
		})
	}
}

// useRing renews the first lease with a note, locks the shard of that name, and reads both back.
func useRing(ctx context.Context, db store.Store, r driver.TypeID, name string) error {
	note := r.Type + name
	if err := db.RenewRingLease(ctx, r, driver.RingLease{Runner: "r", Metadata: []byte(note)}, 1, time.Hour); err != nil {
		return err
	}
	if _, err := db.LockShards(ctx, r, "r", 1, []string{name}); err != nil {
		return err
	}
	leases, locks, err := db.Table(ctx, r)
	if err == nil && (len(locks) == 0 || string(leases[0].Metadata) != note || locks[len(locks)-1].Shard != name) {
		err = errors.New("the table lacks the note or the lock " + name)
	}
	return err
}

// openWithSession opens a store, and one more connection to its tables.
func openWithSession(t *testing.T, driver, url, schema string) (db store.Store, session *sql.Conn) {
	var err error
	source := filepath.Join(t.TempDir(), "db")
	if driver == "pgx" {
		db, err = postgres.Open(t.Context(), postgres.Config{URL: url, Schema: schema, Timeout: time.Hour})
		source = url + "&search_path=" + schema
	} else {
		db, err = sqlite.Open(t.Context(), sqlite.Config{Path: source, Busy: time.Minute})
	}
	must(t, err)
	t.Cleanup(func() { db.Close() })
	pool, err := sql.Open(driver, source)
	must(t, err)
	t.Cleanup(func() { pool.Close() })
	session, err = pool.Conn(t.Context())
	must(t, err)
	t.Cleanup(func() { session.Close() })
	return db, session
}
