package main

import (
	"context"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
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
	queue, stored := make(chan int, senders), make([]sync.WaitGroup, senders)
	defer close(queue)
	go insertGroups(client, queue, stored)
	return throughput(p.pool, `SELECT FROM river_job WHERE state IN ('available', 'running')`, func(sender int) {
		if grouped {
			stored[sender].Add(1)
			queue <- sender
			stored[sender].Wait()
		} else {
			must(client.Insert(ctx, job{payload}, nil))
		}
	})
}

func insertGroups(client *river.Client[pgx.Tx], queue <-chan int, stored []sync.WaitGroup) {
	for first := range queue {
		waiting := []int{first}
		for len(queue) > 0 {
			waiting = append(waiting, <-queue)
		}
		must(client.InsertManyFast(ctx, slices.Repeat([]river.InsertManyParams{{Args: job{payload}}}, len(waiting))))
		for _, sender := range waiting {
			stored[sender].Done()
		}
		runtime.Gosched()
	}
}
