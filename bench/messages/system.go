package main

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
)

const measured = 5000 // reminders, one due each millisecond

var (
	late     = make(chan time.Duration, measured)
	counters = entity.EventSourced("counter", func(n *int, _ any) { *n++ }, entity.Event[string]("text"))
	ignore   = entity.Method(counters, "ignore", func(*int, entity.Ctx, string) (int, error) { return 0, nil })
	record   = entity.Method(counters, "record", func(n *int, c entity.Ctx, text string) (int, error) {
		c.Emit(text)
		return *n, nil
	})
	ring = entity.Method(counters, "ring", func(_ *int, _ entity.Ctx, due time.Time) (int, error) {
		late <- time.Since(due)
		return 0, nil
	})
	set = entity.Method(counters, "set", func(_ *int, c entity.Ctx, due time.Time) (int, error) {
		ring.Remind(c, "alarm", deliver.At(due), due)
		return 0, nil
	})
)

type system struct {
	node   *troupe.Node
	client *entity.Client[int]
	pool   *pgxpool.Pool
}

func newSystem(url string, pool *pgxpool.Pool) system {
	db := must(postgres.Open(ctx, postgres.Config{URL: url, Schema: schema}))
	node := must(troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)}))
	s := system{node, must(counters.Join(node, entity.Sharding{Idle: time.Second})), pool}
	for i := range senders {
		must(ignore(ctx, s.client, strconv.Itoa(i), ""))
	}
	return s
}

func (s system) throughput(op entity.Op[int, string, int]) float64 {
	return throughput(s.pool, `SELECT FROM inbox_messages`, func(i int) { check(op.SendDurable(ctx, s.client, strconv.Itoa(i), payload)) })
}

// lateness measures reminders of passivated entities while many others are pending. Those are
// copies of one reminder's row, each for another entity.
func (s system) lateness(pending int) {
	must(set(ctx, s.client, "template", time.Now().Add(time.Hour)))
	must(s.pool.Exec(ctx, `INSERT INTO inbox_messages (due, sent, cluster, type, entity, recipient, key, reminder, metadata, data)
		SELECT due + i * 1000::bigint, sent, cluster, type, 'p' || i, ('p' || i)::bytea, key, reminder, metadata, data
		FROM inbox_messages, generate_series(1, $1::int) i`, pending))
	must(s.pool.Exec(ctx, `CHECKPOINT`))
	first := time.Now().Add(8 * time.Second)
	var all sync.WaitGroup
	for i := range measured {
		all.Go(func() { must(set(ctx, s.client, fmt.Sprint("r", i), first.Add(time.Duration(i)*time.Millisecond))) })
	}
	all.Wait()
	took := make([]time.Duration, measured)
	for i := range took {
		took[i] = <-late
	}
	slices.Sort(took)
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	fmt.Printf("reminders late, %d pending: median %v, p99 %v, max %v; live heap %d MB\n",
		pending, took[measured/2], took[measured*99/100], took[measured-1], m.HeapAlloc>>20)
}
