//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// A ledgers is a cluster of event-sourced sums, with a projection that keeps what it has seen.
type ledgers struct {
	counters // of the first node
	nodes    []*troupe.Node
	clients  []*entity.Client[int]
	seen     sync.Map
}

func startLedgers(t *testing.T, url string, ring *shard.Ring) *ledgers {
	l := &ledgers{counters: counters{t: t}}
	typ := entity.EventSourced("counter", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"))
	l.add = entity.Method(typ, "add", func(sum *int, ctx entity.Ctx, n int) (int, error) {
		if n != 0 {
			ctx.Emit(n)
		}
		return *sum, nil
	})
	for range 3 {
		db, err := postgres.Open(t.Context(), postgres.Config{URL: url})
		must(t, err)
		t.Cleanup(func() { db.Close() })
		node, err := troupe.Start(t.Context(), troupe.Config{
			Store: db, Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler),
			Times: troupe.Times{LeaderActions: 20 * time.Millisecond, InitialDelay: 10 * time.Millisecond},
		})
		must(t, err)
		t.Cleanup(node.Kill)
		must(t, node.WhenUp(t.Context()))
		client, err := typ.Join(node, entity.Sharding{Shards: 12, Ring: ring})
		must(t, err)
		_, err = projection.Join(node, client, projection.Config{Name: "seen", Handler: projection.AtLeastOnce(l.project, nil)})
		must(t, err)
		l.nodes, l.clients = append(l.nodes, node), append(l.clients, client)
	}
	l.node, l.client = l.nodes[0], l.clients[0]
	return l
}

func (l *ledgers) project(_ context.Context, events []projection.Event) error {
	for _, e := range events {
		l.seen.Store(fmt.Sprint(e.Entity, " ", e.Seq, " ", e.Value), true)
	}
	return nil
}

// addToAll adds n to each entity by a keyed call from any node, durable or not, and checks the sum
// and that the projection sees the event.
func (l *ledgers) addToAll(ids []string, n int, wantSeq int64, wantSum int) {
	l.t.Helper()
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() {
			call := l.add.CallDurable
			if i%2 == 0 {
				call = l.add
			}
			ctx, cancel := context.WithTimeout(entity.WithKey(l.t.Context(), fmt.Sprint(n, "/", wantSeq)), 2*time.Minute)
			defer cancel()
			sum, err := call(ctx, l.clients[i%3], id, n)
			for ; err != nil && ctx.Err() == nil; sum, err = call(ctx, l.clients[i%3], id, n) {
				time.Sleep(100 * time.Millisecond)
			}
			if sum != wantSum || err != nil {
				l.t.Errorf("add %d to %s = %d, %v; want %d", n, id, sum, err, wantSum)
			}
		})
	}
	if all.Wait(); l.t.Failed() {
		l.t.FailNow()
	}
	for _, id := range ids {
		event := fmt.Sprint(id, " ", wantSeq, " ", n)
		l.until("the projection of "+event, func() bool { _, ok := l.seen.Load(event); return ok })
	}
}

// A standby that has stopped following is a physical backup of the whole database, including
// membership, leases, shard locks, offsets and sequences.
func TestClusterGoesOnAfterTheWholeDatabaseIsRestored(t *testing.T) {
	for placed, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": patientRing()} {
		t.Run(placed, func(t *testing.T) {
			t.Parallel()
			ctx, primary := t.Context(), pgtest.New(t)
			connect := func(s *postgrestest.Server) *pgx.Conn {
				conn, err := pgx.Connect(ctx, s.URL())
				must(t, err)
				t.Cleanup(func() { conn.Close(context.Background()) })
				return conn
			}
			old, backup := connect(primary), connect(primary.Standby(t))
			l := startLedgers(t, fmt.Sprintf("host='%s,%s' port=5432 user=postgres dbname=postgres", old.Config().Host, backup.Config().Host), ring)
			holds := func(query string) func() bool {
				return func() (yes bool) { return backup.QueryRow(ctx, query).Scan(&yes) == nil && yes }
			}
			exec := func(statement string) {
				_, err := backup.Exec(ctx, statement)
				must(t, err)
			}
			all := accounts(36)
			early := all[:6] // most shards are first claimed after the backup
			l.addToAll(early, 1, 1, 1)
			l.until("the backup", holds(`SELECT count(*) = 6 AND NOT EXISTS (TABLE troupe.inbox_messages) FROM troupe.journal_events`))
			exec(`ALTER SYSTEM SET primary_conninfo = ''`)
			exec(`SELECT pg_reload_conf()`)
			l.until("the end of replication", holds(`SELECT current_setting('primary_conninfo') = '' AND NOT EXISTS (TABLE pg_stat_wal_receiver)`))

			for seq := range int64(5) {
				l.addToAll(early, 10, 2+seq, 11+10*int(seq))
				l.addToAll(all[6:], 10, 1+seq, 10+10*int(seq))
			}
			must(t, primary.Close())
			exec(`SELECT pg_promote()`)
			for seq := range int64(8) {
				l.addToAll(early, 100, 2+seq, 101+100*int(seq))
				l.addToAll(all[6:], 100, 1+seq, 100+100*int(seq))
			}
			l.until("dense positions", holds(`SELECT sum(n) = 6 + 8 * 36 AND bool_and(n = last AND n = different)
				FROM (SELECT count(*), max(position), count(DISTINCT position) FROM troupe.journal_events GROUP BY shard) s(n, last, different)`))
			var waits strings.Builder
			for _, node := range l.nodes {
				must(t, node.Err())
				fmt.Fprint(&waits, node.Why().Waits)
			}
			if !strings.Contains(waits.String(), "counter reload their state") {
				t.Errorf("no node reports the restore: %s", &waits)
			}
		})
	}
}
