//go:build acceptance && unix

package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/servertest"
)

var replicas = flag.Bool("replicas", false, "run TestReplicas, which starts three Cassandra servers")

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	bank = recordPayment
	main()
}

// recordPayment fails until the nodes have the setting that they get for Cassandra.
func recordPayment(ctx context.Context, key, account string, cents int64) error {
	url := os.Getenv("TROUPE_SQL")
	if url == "" {
		return errors.New("the bank is closed")
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, `INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, key, account, cents)
	return err
}

func TestCassandraTotalsAreExactAfterAMove(t *testing.T) {
	settleAcrossAMove(t, servertest.StartCassandra(t).Address, "replication=1", func(string) {})
}

// TestReplicas restarts one of three servers while the copy writes.
func TestReplicas(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	var restart sync.WaitGroup
	var once sync.Once
	settleAcrossAMove(t, servers[0].Address, "replication=3&host="+servers[1].Address, func(line string) {
		if strings.HasPrefix(line, "step 2") {
			once.Do(func() {
				servers[2].Kill()
				restart.Go(func() { servers[2].Start(t) })
			})
		}
		if strings.Contains(line, "copied and verified") { // from now on, every quorum has the server that has missed writes
			restart.Wait()
			servers[1].Kill()
		}
	})
}

const accounts = 12

// An exchange is three settlement processes and their traders.
type exchange struct {
	*faulttest.Cluster
	t      *testing.T
	db     *sql.DB
	troupe string
	traded [accounts]atomic.Int64 // cents
}

func (x *exchange) check(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *exchange) sum(query string, args ...any) (cents int64) {
	x.t.Helper()
	x.check(x.db.QueryRowContext(x.t.Context(), `SELECT coalesce(sum(cents), 0) FROM `+query, args...).Scan(&cents))
	return cents
}

func (x *exchange) trade(account int, key string, cents int64) (p Position) {
	if status := x.Request(fmt.Sprintf("/positions/%d/trades", account), key, fmt.Sprintf(`{"cents":%d}`, cents), &p); status != http.StatusOK {
		x.t.Errorf("trade %s of account %d: status %d", key, account, status)
	}
	return p
}

func (x *exchange) startTraders() (stop func()) {
	var trading sync.WaitGroup
	var stopped atomic.Bool
	for account := range accounts {
		trading.Go(func() {
			for n := int64(1); !stopped.Load() && !x.t.Failed(); n++ {
				x.trade(account, fmt.Sprint("trade-", n), n)
				x.traded[account].Add(n)
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	return func() {
		stopped.Store(true)
		trading.Wait()
	}
}

func (x *exchange) operate(args ...string) {
	x.t.Helper()
	_, manage := x.Addresses(0)
	x.Eventually(func() error {
		out, err := exec.CommandContext(x.t.Context(), x.troupe, append(args, "--yes", "--addr", "http://"+manage)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("troupe %v: %w\n%s", args, err, out)
		}
		return nil
	})
}

// settleAcrossAMove kills the nodes under traffic, with payments open and the read model behind.
func settleAcrossAMove(t *testing.T, address, parameters string, observe func(line string)) {
	const token = "0123456789abcdef0123456789abcdef"
	t.Setenv("TROUPE_MANAGE_TOKEN", token)
	t.Setenv("TROUPE_TOKEN", token)
	from, to := pgtest.New(t).URL(), "cassandra://"+address+"/settlement?"+parameters
	db, err := sql.Open("pgx", from)
	x := &exchange{t: t, db: db, troupe: faulttest.BuildCommand(t)}
	x.check(err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), `CREATE TABLE payments (key text PRIMARY KEY, account text, cents bigint)`)
	x.check(err)
	x.Cluster = faulttest.Start(t, os.Args[0], faulttest.Setup{Store: from, Placement: "coordinator"}, "-manage-allow-calls", "-manage-allow-repairs")
	first := x.trade(0, "first", 1_000_000)
	x.traded[0].Add(1_000_000)
	stop := x.startTraders()
	x.Eventually(func() error { return wantThat(x.sum(`volumes WHERE account <> '0'`) > 100, "the read model has begun") })
	x.operate("workflows", "start", "nightly", "before", `"2027-01-01T02:00:00Z"`)

	blocker, err := db.BeginTx(t.Context(), nil)
	x.check(err)
	_, err = blocker.ExecContext(t.Context(), `LOCK TABLE volumes IN EXCLUSIVE MODE`)
	x.check(err)
	time.Sleep(3 * time.Second)
	x.MoveStore(syscall.SIGKILL, to, func() {
		x.check(blocker.Rollback())
		x.Copy(x.troupe, from, to, observe)
		var events int64
		x.check(db.QueryRowContext(t.Context(), `SELECT count(*) FROM troupe.journal_events WHERE type = 'position' AND name = 'settled'`).Scan(&events))
		if behind := x.total() - x.sum(`volumes`); behind <= 0 || events == 0 || x.sum(`payments`) != 0 {
			t.Errorf("at the move, the read model lacks %d cents, and %d payments are open; want both above 0", behind, events)
		}
		t.Setenv("TROUPE_SQL", from)
	})
	x.trade(1, "after", 7)
	x.traded[1].Add(7)
	time.Sleep(2 * time.Second)
	stop()
	if repeat := x.trade(0, "first", 1_000_000); repeat != first {
		t.Errorf("the repeat of a trade from before the move returns %v, want %v", repeat, first)
	}
	x.operate("workflows", "start", "nightly", "after", `"2027-01-02T02:00:00Z"`)
	x.Eventually(x.audit)
	x.eraseAccount(address, 5)
}

func wantThat(holds bool, what string) error {
	if holds {
		return nil
	}
	return errors.New("want that " + what)
}

func (x *exchange) total() (cents int64) {
	for i := range x.traded {
		cents += x.traded[i].Load()
	}
	return cents
}

func (x *exchange) audit() error {
	for account := range accounts {
		id, want := fmt.Sprint(account), x.traded[account].Load()
		if volume, paid := x.sum(`volumes WHERE account = $1`, id), x.sum(`payments WHERE account = $1`, id); volume != want || paid != want {
			return fmt.Errorf("account %s has traded %d cents, but has a volume of %d and was paid %d", id, want, volume, paid)
		}
	}
	x.t.Logf("%d cents are traded, projected and paid", x.total())
	return nil
}

// eraseAccount checks that the entity's own events go at once. Their copies in the feed go with a later background job.
func (x *exchange) eraseAccount(address string, account int) {
	config := gocql.NewCluster(address)
	config.Timeout = time.Minute
	session, err := config.CreateSession()
	x.check(err)
	defer session.Close()
	archived := func() (events int) {
		x.check(session.Query(`SELECT count(*) FROM settlement.troupe_archive WHERE cluster = 'settlement' AND type = 'position'
			AND id = ? AND part = 'event' AND bucket = 0`, fmt.Sprint(account)).Scan(&events))
		return events
	}
	before := archived()
	x.operate("state", "erase", "position", fmt.Sprint(account))
	if after, p := archived(), x.trade(account, "new", 3); before == 0 || after != 0 || p.Open != 3 {
		x.t.Errorf("the erasure leaves %d of %d moved events, and a new trade of 3 cents gives %v", after, before, p)
	}
}
