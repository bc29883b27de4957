//go:build full || acceptance

package e2e

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

type distantConn struct{ net.Conn }

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(1600 * time.Microsecond)
	return c.Conn.Write(b)
}

// BenchmarkRingUnderWrites has 1,000 entities write over a 1.6 ms round trip, with the default
// lease and pool size, and counts how often the node loses its lease.
func BenchmarkRingUnderWrites(b *testing.B) {
	ctx := b.Context()
	config, err := pgxpool.ParseConfig(pgtest.New(b).URL() + "&pool_max_conns=4")
	must(b, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return distantConn{conn}, err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	must(b, err)
	b.Cleanup(pool.Close)
	db, err := postgres.Open(ctx, postgres.Config{Pool: pool})
	must(b, err)
	b.Cleanup(func() { db.Close() })
	w := join(b, startNode(b, db), walletType("w", 0, new(shard.Ring)))
	var writes atomic.Int64
	for b.Loop() {
		var wg sync.WaitGroup
		end := time.Now().Add(12 * time.Second)
		for _, id := range accounts(1000) {
			wg.Go(func() {
				for time.Now().Before(end) {
					if _, err := actor.Ask(ctx, w.Ref(id), deposit{N: 1}); err == nil {
						writes.Add(1)
					}
				}
			})
		}
		wg.Wait()
	}
	seats, _, err := db.Table(ctx, driver.TypeID{Cluster: "troupe", Type: "w"})
	if err != nil || len(seats) != 1 {
		b.Fatalf("seats = %v, %v; want one", seats, err)
	}
	b.ReportMetric(float64(seats[0].Token-1), "leases-lost")
	b.ReportMetric(float64(writes.Load())/b.Elapsed().Seconds(), "writes/s")
}

// BenchmarkLoneStart measures the time from Start to an entity's first reply, with default
// settings. Every start but the first follows a clean leave.
func BenchmarkLoneStart(b *testing.B) {
	db, err := postgres.Open(b.Context(), postgres.Config{URL: pgtest.New(b).URL()})
	must(b, err)
	defer db.Close()
	var slowest time.Duration
	for run := 1; b.Loop(); run++ {
		began := time.Now()
		n, err := troupe.Start(b.Context(), troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
		must(b, err)
		credit(b, join(b, n, walletType("w", 0, nil)), accounts(1), run)
		slowest = max(slowest, time.Since(began))
		must(b, n.Leave(b.Context()))
	}
	b.ReportMetric(slowest.Seconds(), "slowest-s")
}
