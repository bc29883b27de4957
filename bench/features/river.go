//go:build linux

package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type job struct {
	Account, Key string
	Work         time.Duration
}

func (job) Kind() string { return "credit" }

// A worker commits a job's completion together with its credit, so that the job takes effect once.
type worker struct {
	river.WorkerDefaults[job]
	db *pgxpool.Pool
}

func (w *worker) Work(ctx context.Context, j *river.Job[job]) error {
	time.Sleep(j.Args.Work)
	check(pgx.BeginFunc(ctx, w.db, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, creditSQL, j.Args.Account))
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, j)
		return err
	}))
	finish(j.Args.Key)
	return nil
}

// onRiver has River's default intervals. As a task, a job is inserted together with a credit, and
// calls an outside service.
func (p plan) onRiver(asTask bool) side {
	return onSQL(func(db *pgxpool.Pool) (run, stop func()) {
		queue := startRiver(db)
		insert := func(key string) {
			check(pgx.BeginFunc(bg, db, func(tx pgx.Tx) error {
				j := job{Account: p.anyAccount(), Key: key}
				if asTask {
					j.Work = outsideTime
					must(tx.Exec(bg, creditSQL, j.Account))
				}
				_, err := queue.InsertTx(bg, tx, j, nil)
				return err
			}))
		}
		return func() { await(insert) }, func() { check(queue.Stop(bg)) }
	})
}

func startRiver(db *pgxpool.Pool) *river.Client[pgx.Tx] {
	quiet := slog.New(slog.DiscardHandler)
	migrator := must(rivermigrate.New(riverpgxv5.New(db), &rivermigrate.Config{Logger: quiet}))
	must(migrator.Migrate(bg, rivermigrate.DirectionUp, nil))
	workers := river.NewWorkers()
	river.AddWorker(workers, &worker{db: db})
	queues := map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 500}}
	queue := must(river.NewClient(riverpgxv5.New(db), &river.Config{Workers: workers, Logger: quiet, Queues: queues}))
	check(queue.Start(bg))
	return queue
}
