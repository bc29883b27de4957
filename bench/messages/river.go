package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/troupe-go/troupe/internal/batch"
)

type job struct{ Text string }

func (job) Kind() string { return "job" }

type peer struct{ pool *pgxpool.Pool }

func newPeer(pool *pgxpool.Pool) peer {
	must(must(rivermigrate.New(riverpgxv5.New(pool), nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	return peer{pool}
}

// throughput runs River with many workers and short fetch intervals. With grouped, concurrent
// senders share one COPY, as Troupe's share one statement.
func (p peer) throughput(grouped bool) float64 {
	must(p.pool.Exec(ctx, `TRUNCATE river_job`))
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[job]) error { return nil }))
	client := must(river.NewClient(riverpgxv5.New(p.pool), &river.Config{
		Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2000}},
		FetchCooldown: 20 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	}))
	check(client.Start(ctx))
	defer func() { check(client.Stop(ctx)) }()
	group := batch.Queue[river.InsertManyParams]{Run: func(jobs []river.InsertManyParams) { must(client.InsertManyFast(ctx, jobs)) }}
	return throughput(p.pool, `SELECT FROM river_job WHERE state IN ('available', 'running')`, func(int) {
		if grouped {
			check(group.Do(ctx, river.InsertManyParams{Args: job{payload}}, 0))
		} else {
			must(client.Insert(ctx, job{payload}, nil))
		}
	})
}
