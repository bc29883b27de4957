package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
)

// A contender is one row of a comparison. Its context has a new idempotency key, made of n.
type contender struct {
	name string
	call func(ctx context.Context, n int64)
}

var callNumbers atomic.Int64

// compare runs the contenders in turn for three rounds after a warm-up, and prints the medians.
func compare(ctx context.Context, all ...contender) {
	conn := must(pgx.Connect(ctx, *url))
	defer conn.Close(ctx)
	server := must(pgmeter.Postmaster(ctx, conn))
	type figures struct{ rate, p99, node, server []float64 }
	rows := make([]figures, len(all))
	for _, c := range all {
		c.run(ctx, *duration/2)
	}
	for range 3 {
		for i, c := range all {
			began, nodeBefore, serverBefore := time.Now(), pgmeter.CPU(os.Getpid()), pgmeter.CPU(server)
			took := c.run(ctx, *duration)
			calls, row := float64(len(took)), &rows[i]
			row.rate = append(row.rate, calls/time.Since(began).Seconds())
			row.node = append(row.node, (pgmeter.CPU(os.Getpid())-nodeBefore).Seconds()*1e6/calls)
			row.server = append(row.server, (pgmeter.CPU(server)-serverBefore).Seconds()*1e6/calls)
			row.p99 = append(row.p99, percentile(took, 99).Seconds()*1e3)
		}
	}
	for i, row := range rows {
		fmt.Printf("%-44s %6.0f/s  ratio %.2f  p99 %5.1f ms  CPU %4.0f µs here and %4.0f µs in PostgreSQL\n",
			all[i].name, median(row.rate), median(row.rate)/median(rows[0].rate), median(row.p99), median(row.node), median(row.server))
		for round, rate := range row.rate {
			figure.Print(all[i].name, figure.Values{
				"rate": rate, "ratio": rate / rows[0].rate[round], "p99-ms": row.p99[round], "go-us": row.node[round], "postgres-us": row.server[round],
			})
		}
	}
}

// run returns the durations of the calls that 64 callers make.
func (c contender) run(ctx context.Context, d time.Duration) []time.Duration {
	took, end := make([][]time.Duration, 64), time.Now().Add(d)
	var all sync.WaitGroup
	for i := range took {
		all.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				n := callNumbers.Add(1)
				c.call(entity.WithKey(ctx, fmt.Sprint(n)), n)
				took[i] = append(took[i], time.Since(began))
			}
		})
	}
	all.Wait()
	return slices.Concat(took...)
}
