//go:build full || acceptance

package relay

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/transporttest"
)

func openStore(t testing.TB, url string) *postgres.Store {
	db, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

// A session is an operator's connection.
type session struct {
	t    testing.TB
	conn *pgx.Conn
}

func openSession(t testing.TB, url string) session {
	conn, err := pgx.Connect(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) }) // the server may have gone
	return session{t, conn}
}

func (s session) exec(statements ...string) {
	for _, sql := range statements {
		_, err := s.conn.Exec(s.t.Context(), sql)
		must(s.t, err)
	}
}

func (s session) number(sql string) (n int64) {
	must(s.t, s.conn.QueryRow(s.t.Context(), sql).Scan(&n))
	return n
}

func (s session) awaitZero(sql string) {
	for began := time.Now(); s.number(sql) != 0; time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Fatalf("%s is not 0", sql)
		}
	}
}

func TestSuiteThroughPgBouncer(t *testing.T) {
	t.Parallel()
	db := openStore(t, pgtest.New(t).PgBouncer(t, "transaction"))
	transporttest.Run(t, func(*testing.T) transport.Transport { return transport.Relay{Store: db} })
}

func TestConcurrentSendersLoseNoChunk(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	const nodes, rounds = 6, 200
	var running sync.WaitGroup
	for self := range nodes {
		db := openStore(t, server.URL())
		running.Go(func() {
			var next [nodes]byte
			cursor, began := "", time.Now()
			for round := 0; slices.Min(next[:]) < rounds && !t.Failed(); round++ {
				out := map[string][]byte{}
				for to := 0; to < nodes && round < rounds; to++ {
					out[fmt.Sprint("'", to)] = []byte{byte(self), byte(round)}
				}
				in, after, err := db.Exchange(t.Context(), fmt.Sprint("'", self), cursor, out)
				cursor = after
				if err != nil || time.Since(began) > 2*time.Minute {
					t.Errorf("node %d has got %v: %v", self, next, err)
				}
				for _, c := range in {
					if c[1] != next[c[0]] {
						t.Errorf("node %d: chunk %d of node %d, want %d", self, c[1], c[0], next[c[0]])
					}
					next[c[0]]++
				}
			}
		})
	}
	running.Wait()
}

func TestChunksAreDeletedAndSurviveAClockThatIsSetBack(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	db, admin := openStore(t, url), openSession(t, url)
	admin.exec(`INSERT INTO troupe.relay_chunks SELECT m, (extract(epoch FROM now()) + s) * 1e6, 'earlier'
		FROM (VALUES ('gone', -70), ('slow', 0), ('a', 3600)) v(m, s)`)
	var cursor string
	var got []string
	for _, out := range []map[string][]byte{nil, nil, {"a": []byte("later")}, nil, nil} {
		in, next, err := db.Exchange(t.Context(), "a", cursor, out)
		must(t, err)
		cursor = next
		for _, c := range in {
			got = append(got, string(c))
		}
	}
	if !slices.Equal(got, []string{"earlier", "later"}) {
		t.Errorf("got %q", got)
	}
	admin.awaitZero(`SELECT count(*) FROM troupe.relay_chunks WHERE mailbox <> 'slow'`)
	if admin.number(`SELECT count(*) FROM troupe.relay_chunks`) != 1 {
		t.Error("a recent chunk was deleted")
	}
}

func TestAnExchangeDoesNotWaitForAStandby(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	db, admin := openStore(t, url), openSession(t, url)
	admin.exec(`ALTER SYSTEM SET synchronous_standby_names = 'missing'`, `SELECT pg_reload_conf()`)
	admin.awaitZero(`SELECT count(*) WHERE current_setting('synchronous_standby_names') = ''`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 100 {
		_, _, err := db.Exchange(ctx, "a", "", map[string][]byte{"b": make([]byte, 20_000)})
		must(t, err)
	}
}

func TestExchangesGoOnWhileTheServerRefusesConnections(t *testing.T) {
	t.Parallel()
	admin := openSession(t, pgtest.New(t).URL())
	server := admin.conn.Config()
	admin.exec(`CREATE ROLE app LOGIN`, `CREATE DATABASE app OWNER app`)
	for _, refusal := range []string{"CONNECTION LIMIT 1", "NOLOGIN"} {
		db := openStore(t, fmt.Sprintf("host=%s port=%d user=app dbname=app", server.Host, server.Port))
		admin.awaitZero(`SELECT greatest(2 - count(*), 0) FROM pg_stat_activity WHERE usename = 'app' AND state = 'idle'`)
		admin.exec(`ALTER ROLE app ` + refusal)
		for range 3 {
			_, _, err := db.Exchange(t.Context(), "a", "", map[string][]byte{"b": {1}})
			must(t, err)
		}
		must(t, db.Close())
		admin.awaitZero(`SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'`)
		admin.exec(`ALTER ROLE app LOGIN CONNECTION LIMIT -1`)
	}
}

func TestAPollLeavesAServerThatHasBecomeReadOnly(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	_, _, err := openStore(t, url).Exchange(t.Context(), "b", "", map[string][]byte{"a": {1}})
	must(t, err)
	demoted := openSession(t, pgtest.New(t).URL())
	first, other := demoted.conn.Config(), openSession(t, url).conn.Config()
	db := openStore(t, fmt.Sprintf("host=%s,%s port=%d,%d user=%s dbname=%s", first.Host, other.Host, first.Port, other.Port, first.User, first.Database))
	in, _, err := db.Exchange(t.Context(), "a", "", nil)
	must(t, err)
	demoted.exec(`ALTER SYSTEM SET default_transaction_read_only = on`, `SELECT pg_reload_conf()`)
	for began := time.Now(); len(in) == 0; time.Sleep(20 * time.Millisecond) {
		in, _, err = db.Exchange(t.Context(), "a", "", nil)
		if time.Since(began) > 20*second {
			t.Fatalf("the chunk on the new primary was not read: %v", err)
		}
	}
}

// The dead rows are those of ten minutes at 200 chunks a second.
func TestAnOpenTransactionMakesNoExchangeCostlier(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	admin, cursor := openSession(t, url), ""
	rowsRead := func() int64 {
		const total = `SELECT seq_tup_read + seq_scan * 1000 + idx_tup_read FROM pg_stat_user_tables JOIN pg_stat_user_indexes USING (relid)
			WHERE indexrelname = 'relay_chunks_by_mailbox'`
		db := openStore(t, url)
		for range 100 {
			_, next, err := db.Exchange(t.Context(), "a", cursor, map[string][]byte{"a": {1}})
			must(t, err)
			cursor = next
		}
		must(t, db.Close())
		admin.awaitZero(`SELECT count(*) FROM pg_stat_activity WHERE application_name = 'troupe'`)
		time.Sleep(second) // before version 15, another process collects the statistics
		defer admin.exec(`SELECT pg_stat_reset()`)
		return admin.number(total)
	}
	rowsRead()
	admin.exec(`VACUUM ANALYZE troupe.relay_chunks`)
	fresh := rowsRead()
	openSession(t, url).exec(`BEGIN ISOLATION LEVEL REPEATABLE READ`, `SELECT txid_current()`)
	filler := openSession(t, url)
	filler.exec(`INSERT INTO troupe.relay_chunks SELECT 'a', (SELECT min(added) FROM troupe.relay_chunks) - 1e6 - i * 5000, '' FROM generate_series(1, 120000) i`,
		`DELETE FROM troupe.relay_chunks WHERE data = ''`)
	must(t, filler.conn.Close(t.Context()))
	rowsRead()
	if beside := rowsRead(); fresh == 0 || beside > 2*fresh {
		t.Errorf("100 exchanges read %d rows, and %d beside the transaction", fresh, beside)
	}
}

func startOn(t testing.TB, url string, links transport.Transport) (all []*instance) {
	for range 3 {
		in := startInstance(t, troupe.Config{Store: counting{openStore(t, url)}, Transport: links, MinMembers: 3}, entity.Sharding{Shards: 30})
		all = append(all, in)
	}
	for _, in := range all {
		must(t, in.WhenUp(t.Context()))
	}
	return all
}

func TestARestartAndAFailoverOfTheServerEndNoNode(t *testing.T) {
	t.Parallel()
	primary := pgtest.New(t)
	standby := primary.Standby(t)
	admin := openSession(t, primary.URL())
	admin.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`)
	promoter := openSession(t, standby.URL())
	first, other := admin.conn.Config(), promoter.conn.Config()
	url := fmt.Sprintf("host=%s,%s port=%d,%d user=%s dbname=%s", first.Host, other.Host, first.Port, other.Port, first.User, first.Database)
	p := &platform{t: t, routed: startOn(t, url, transport.Relay{})}
	_ = p.underLoad(func() { must(t, primary.Restart()) })
	_ = p.underLoad(func() {
		must(t, primary.Close())
		time.Sleep(5 * second)
		promoter.exec(`SELECT pg_promote()`)
		time.Sleep(10 * second)
	})
	p.checkWhole(p.routed)
}

// BenchmarkLinks compares the relay with TCP, on three nodes of one process and a server that syncs its commits.
// Run it with -benchtime 1x.
func BenchmarkLinks(b *testing.B) {
	var direct float64
	for _, links := range []transport.Transport{transport.TCP{}, transport.Relay{}} {
		b.Run(strings.TrimPrefix(fmt.Sprintf("%T", links), "transport."), func(b *testing.B) {
			url := pgtest.New(b).URL()
			admin := openSession(b, url)
			admin.exec(`ALTER SYSTEM SET fsync = on`, `SELECT pg_reload_conf()`)
			all := startOn(b, url, links)
			time.Sleep(2 * second)
			commandRate(b, all, second)
			exchanges.Store(0)
			rate := commandRate(b, all, 5*second)
			b.ReportMetric(float64(exchanges.Load())/5, "exchanges/s")
			if direct == 0 {
				direct = rate
			}
			b.ReportMetric(rate, "commands/s")
			b.ReportMetric(rate/direct, "of-TCP")
			if !testing.Short() {
				reportIdle(b, all, admin)
			}
		})
	}
}

func reportIdle(b *testing.B, all []*instance, admin session) {
	latencies := loneCalls(b, all[0])
	b.ReportMetric(latencies[len(latencies)/2], "lone-p50-ms")
	b.ReportMetric(latencies[len(latencies)*9/10], "lone-p90-ms")
	time.Sleep(11 * second) // until every session has reported its earlier transactions
	const transactions = `SELECT sum(xact_commit + xact_rollback) FROM pg_stat_database`
	before := admin.number(transactions)
	time.Sleep(10 * second)
	b.ReportMetric(float64(admin.number(transactions)-before)/10/float64(len(all)), "idle-transactions/s")
}

var lastKey, exchanges atomic.Int64

type counting struct{ *postgres.Store }

func (c counting) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	exchanges.Add(1)
	return c.Store.Exchange(ctx, mailbox, cursor, out)
}

func keyedDeposit(b *testing.B, in *instance, id string) {
	if _, err := deposit(entity.WithKey(b.Context(), fmt.Sprint(lastKey.Add(1))), in.wallets, id, 1); err != nil {
		b.Error(err)
	}
}

// commandRate spreads 64 callers over the nodes. Each goes through 1,000 wallets, of which two thirds are remote.
func commandRate(b *testing.B, all []*instance, d time.Duration) float64 {
	began, before := time.Now(), lastKey.Load()
	var callers sync.WaitGroup
	for i := range 64 {
		callers.Go(func() {
			for n := i * 16; time.Since(began) < d; n++ {
				keyedDeposit(b, all[i%len(all)], fmt.Sprint(n%1000))
			}
		})
	}
	callers.Wait()
	return float64(lastKey.Load()-before) / time.Since(began).Seconds()
}

type locator interface {
	LocateLock(id string) (troupe.ID, error)
}

// loneCalls returns the sorted milliseconds of commands for other nodes, each made when the cluster is idle.
func loneCalls(b *testing.B, in *instance) (all []float64) {
	for n := 0; len(all) < 40; n++ {
		home, err := in.wallets.Region().(locator).LocateLock(fmt.Sprint(n))
		if err != nil || home == in.ID() {
			continue
		}
		time.Sleep(time.Duration(150+n*7%31) * time.Millisecond)
		began := time.Now()
		keyedDeposit(b, in, fmt.Sprint(n))
		all = append(all, time.Since(began).Seconds()*1000)
	}
	slices.Sort(all)
	return all
}
