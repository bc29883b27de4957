//go:build linux

package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A dbosStep performs step i of a workflow, whose input has an account for each step.
type dbosStep func(c dbos.Context, source *dbos.DataSource, i int, account string) (int, error)

func dbosSteps(c dbos.Context, _ *dbos.DataSource, _ int, _ string) (int, error) {
	return dbos.RunAsStep(c, callOutside)
}

func dbosWebhook(c dbos.Context, _ *dbos.DataSource, i int, _ string) (int, error) {
	if i == 1 {
		return dbos.Recv[int](c, "paid", time.Hour)
	}
	return dbos.RunAsStep(c, callOutside)
}

func dbosTransactions(c dbos.Context, source *dbos.DataSource, _ int, account string) (int, error) {
	return dbos.RunAsTransaction(c, source, func(ctx context.Context, tx dbos.Tx) (int, error) {
		_, err := tx.Exec(ctx, creditSQL, account)
		return 1, err
	})
}

func (p plan) onDBOS(step dbosStep, sendsWebhook bool) side {
	return onSQL(func(db *pgxpool.Pool) (run, stop func()) {
		c := must(dbos.NewContext(bg, dbos.Config{AppName: "peer", ExecutorID: newKey(), SystemDBPool: db, Logger: slog.New(slog.DiscardHandler)}))
		source := must(dbos.NewDataSource(c, db))
		flow := func(c dbos.Context, ids []string) (int, error) {
			for i, id := range ids {
				_, err := step(c, source, i, id)
				if err != nil {
					return 0, err
				}
			}
			return 1, nil
		}
		dbos.RegisterWorkflow(c, flow)
		check(dbos.Launch(c))
		run = func() {
			handle := must(dbos.RunWorkflow(c, flow, p.threeAccounts()))
			if sendsWebhook {
				time.Sleep(p.webhookAfter)
				check(dbos.Send(c, handle.GetWorkflowID(), 1, "paid"))
			}
			must(handle.GetResult())
		}
		return run, func() { check(dbos.Shutdown(c, 5*time.Second)) }
	})
}
