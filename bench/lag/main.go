// Command lag measures projection lag on PostgreSQL. See bench/README.md.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/postgres"
)

var (
	url      = flag.String("url", "", "a PostgreSQL database with fsync on (required); a temporary schema is created in it")
	callers  = flag.Int("callers", 64, "concurrent callers, each with its own entity")
	conns    = flag.Int("conns", 0, "MaxConns of the store (default: that of package postgres)")
	workers  = flag.Int("workers", 0, "workers of the projection (default: that of package projection)")
	rounds   = flag.Int("rounds", 3, "number of rounds")
	duration = flag.Duration("for", 3*time.Second, "length of each measurement")
)

type event struct {
	Emitted int64
	Text    string
}

var (
	schema   = fmt.Sprint("lag", time.Now().UnixNano())
	padding  = strings.Repeat("x", 76)
	counters = entity.EventSourced("counter", func(n *int, _ any) { *n++ }, entity.Event[event]("event"))
	emit     = entity.Method(counters, "emit", func(n *int, c entity.Ctx, _ entity.None) (int, error) {
		c.Emit(event{time.Now().UnixNano(), padding})
		return *n, nil
	})
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	if flag.Parse(); *url == "" {
		flag.Usage()
		os.Exit(2)
	}
	ctx, config := context.Background(), must(pgx.ParseConfig(*url))
	config.RuntimeParams["search_path"] = schema
	db := stdlib.OpenDB(*config)
	db.SetMaxIdleConns(8)
	must(db.ExecContext(ctx, `CREATE SCHEMA `+schema+` CREATE TABLE model (entity text, seq bigint)`))
	defer func() { must(db.ExecContext(ctx, `DROP SCHEMA `+schema+` CASCADE`)) }()
	var fsync string
	check(db.QueryRowContext(ctx, `SHOW fsync`).Scan(&fsync))
	fmt.Println("fsync:", fsync)
	for round := range *rounds {
		var plain, exact recorder
		measure(ctx, fmt.Sprint("at-least-once-", round), &plain, projection.AtLeastOnce(plain.record, nil))
		measure(ctx, fmt.Sprint("exactly-once-", round), &exact, projection.ExactlyOnce(db, exact.insert, nil))
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("load average: %s", load)
	}
}

// measure finds the peak write rate without a projection, and then the lag at half that rate.
func measure(ctx context.Context, name string, r *recorder, h projection.Handler) {
	db := must(postgres.Open(ctx, postgres.Config{URL: *url, Schema: schema, MaxConns: *conns}))
	defer db.Close()
	node := must(troupe.Start(ctx, troupe.Config{Name: name, Store: db, Log: slog.New(slog.DiscardHandler)}))
	defer node.Kill()
	client := must(counters.Join(node))
	for i := range *callers {
		must(emit(ctx, client, strconv.Itoa(i), entity.None{}))
	}
	peak, began := write(ctx, client, 0), time.Now()
	p := must(projection.Join(node, client, projection.Config{Name: name, Handler: h, Workers: *workers}))
	check(p.CatchUp(ctx))
	replay := float64(len(r.take().stored)) / time.Since(began).Seconds()
	rate := write(ctx, client, time.Duration(float64(time.Second)/(peak/2)))
	check(p.CatchUp(ctx))
	lags := r.take()
	fmt.Printf("%-16s peak %6.0f/s  catch-up %6.0f/s  at %6.0f/s: lag p50 %5.1f ms, p99 %5.1f ms; from Emit p99 %5.1f ms\n",
		name, peak, replay, rate, percentile(lags.stored, 50), percentile(lags.stored, 99), percentile(lags.emitted, 99))
}

// write schedules one command for each interval, and returns the rate that it achieved.
func write(ctx context.Context, client *entity.Client[int], interval time.Duration) float64 {
	var all sync.WaitGroup
	var calls atomic.Int64
	began := time.Now()
	for i := range *callers {
		all.Go(func() {
			for time.Since(began) < *duration {
				time.Sleep(time.Duration(calls.Add(1))*interval - time.Since(began))
				must(emit(ctx, client, strconv.Itoa(i), entity.None{}))
			}
		})
	}
	all.Wait()
	return float64(calls.Load()) / time.Since(began).Seconds()
}

// samples are the ages of handled events since their commit began, and since Emit.
type samples struct{ stored, emitted []time.Duration }

func percentile(all []time.Duration, p int) (ms float64) {
	slices.Sort(all)
	return all[len(all)*p/100].Seconds() * 1000
}

type recorder struct {
	mu   sync.Mutex
	lags samples
}

func (r *recorder) record(_ context.Context, events []projection.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now().UnixNano()
	for _, e := range events {
		r.lags.stored = append(r.lags.stored, time.Duration(now-e.Time.UnixNano()))
		r.lags.emitted = append(r.lags.emitted, time.Duration(now-e.Value.(event).Emitted))
	}
	return nil
}

func (r *recorder) insert(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	entities, seqs := make([]string, len(events)), make([]int64, len(events))
	for i, e := range events {
		entities[i], seqs[i] = e.Entity, e.Seq
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO model SELECT * FROM unnest($1::text[], $2::bigint[])`, entities, seqs); err != nil {
		return err
	}
	return r.record(ctx, events)
}

func (r *recorder) take() (s samples) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, r.lags = r.lags, samples{}
	return s
}
