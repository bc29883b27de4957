//go:build full || acceptance

package e2e

import (
	"context"
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

// A laggingStore takes long enough for writes to queue up, and counts the batches of the eighth shared writer.
type laggingStore struct {
	*postgres.Store
	ofEighth atomic.Int64
}

func (s *laggingStore) Commit(ctx context.Context, b driver.Batch) error {
	if strings.HasSuffix(b.Writer, "/7") {
		s.ofEighth.Add(1)
	}
	time.Sleep(100 * time.Millisecond)
	return s.Store.Commit(ctx, b)
}

// A burstGate lets methods return in bursts, so that enough writes queue up on a slow machine too.
type burstGate struct {
	mu      sync.Mutex
	waiting int
	open    chan struct{}
}

// join returns a channel that is closed once the burst has its size.
func (g *burstGate) join(size int) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting == 0 {
		g.open = make(chan struct{})
	}
	g.waiting = (g.waiting + 1) % size
	if g.waiting == 0 {
		close(g.open)
	}
	return g.open
}

// Each doubling moves shards to another writer while their earlier writes are in flight.
func TestWritersGrowWithoutLosingOrRepeatingAWrite(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	url := pgtest.New(t).URL()
	opened, err := postgres.Open(ctx, postgres.Config{URL: url})
	must(t, err)
	defer opened.Close()
	db := &laggingStore{Store: opened}
	node, err := troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer node.Kill()
	tallies := entity.EventSourced("tally", func(n *int, _ any) { *n++ }, entity.Event[int]("added"), entity.SnapshotEvery(-1))
	var gate burstGate
	bursts, endBursts := context.WithCancel(ctx)
	defer endBursts()
	add := entity.Method(tallies, "add", func(n *int, c entity.Ctx, _ entity.None) (int, error) {
		c.Emit(1)
		select {
		case <-gate.join(800):
		case <-bursts.Done():
		}
		return *n, nil
	})
	client, err := tallies.Join(node, entity.Sharding{Shards: 50})
	must(t, err)

	var callers sync.WaitGroup
	var calls atomic.Int64
	for id := range 900 {
		callers.Go(func() {
			defer endBursts()
			for want := 1; db.ofEighth.Load() < 3; want++ {
				got, err := add(entity.WithKey(ctx, strconv.Itoa(want)), client, strconv.Itoa(id), entity.None{})
				if got != want || err != nil {
					t.Errorf("entity %d: got %d, %v; want %d", id, got, err, want)
					return
				}
				calls.Add(1)
			}
		})
	}
	callers.Wait()

	conn, err := pgx.Connect(ctx, url)
	must(t, err)
	defer conn.Close(ctx)
	var events, positions int64
	must(t, conn.QueryRow(ctx, `SELECT sum(n), sum(last) FROM
		(SELECT count(DISTINCT position) n, max(position) AS last FROM troupe.journal_events GROUP BY shard) s`).Scan(&events, &positions))
	if events != calls.Load() || positions != events {
		t.Errorf("%d calls have stored %d events at %d positions", calls.Load(), events, positions)
	}
}
