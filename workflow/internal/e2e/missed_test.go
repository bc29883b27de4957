package e2e_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// Operators want an alarm that names the schedule: github.com/temporalio/temporal/issues/8087.
func TestMissedTimesAreCountedOrCaughtUp(t *testing.T) {
	for _, schedule := range []workflow.Option{onCron("* * * * *", ""), workflow.Schedule(deliver.Every(time.Minute))} {
		for window, want := range map[time.Duration]struct {
			missed uint64
			logged string
		}{0: {4, "runs=4 first=2000-01-01T00:03:"}, 2 * time.Minute: {2, "runs=2 first=2000-01-01T00:03:"}, time.Hour: {}, entity.Forever: {}} {
			synctest.Test(t, func(t *testing.T) {
				var logged strings.Builder
				db, log, flow := store.NewMemory(), slog.New(slog.NewTextHandler(&logged, nil)), reports(t, schedule, workflow.CatchUp(window))
				c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
					return entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, flow)
				}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, log })
				sleepTo("2000-01-01 00:01:20")
				check(c.Leave(0))
				sleepTo("2000-01-01 00:06:20")
				check(c.Restart(0))
				sleepTo("2000-01-01 00:07:30")
				equal(t, len(listed(flow.IDs("")(c.App(0), ""))), 7-int(want.missed))
				equal(t, flow.From(c.App(0)).Stats().Missed, want.missed)
				c.Close()
				equal(t, strings.Contains(logged.String(), `scheduled runs were missed`), want.missed > 0)
				contains(t, logged.String(), want.logged)
			})
		}
	}
}

// A time that an overlap drops must be reported too: github.com/quartz-scheduler/quartz/issues/1245.
func TestNoOverlapSkipsAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReports(t, store.NewMemory(), 1, "", &[]workflow.Option{onCron("* * * * *", ""), workflow.NoOverlap()})
		sleepTo("2000-01-01 00:05:20")
		runs := reports(t).From(c.App(0))
		wantReports(c.App(0), t, "2000-01-01T00:", "01 03 05")
		check(runs.Delete(t.Context(), "2000-01-01T00:05:00Z"))
		time.Sleep(time.Minute)
		wantReports(c.App(0), t, "2000-01-01T00:", "01 03 06")
		equal(t, runs.Stats().Missed, 2)
	})
}

// The missed runs follow each other in order (github.com/apache/airflow/issues/56646), after a crash during a run
// (github.com/quartz-scheduler/quartz/issues/93) and a database outage (github.com/quartz-scheduler/quartz/issues/145).
func TestCatchUpWithoutOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := storetest.NewFaulty(store.NewMemory())
		c := startReports(t, db, 1, "", &[]workflow.Option{onCron("*/3 * * * *", ""), workflow.NoOverlap(), workflow.CatchUp(time.Hour)})
		sleepTo("2000-01-01 00:03:30")
		c.Kill(0)
		sleepTo("2000-01-01 00:13:00")
		check(c.Restart(0))
		time.Sleep(time.Minute)
		contains(t, c.Node(0).Why().Waits, "1 run for whose end its schedule waits")
		db.Set(storetest.LoseRequest)
		time.Sleep(2 * time.Minute)
		db.Set(storetest.None)
		sleepTo("2000-01-01 00:29:00")
		ctx := c.App(0)
		wantReports(ctx, t, "2000-01-01T00:", "03 06 09 12 15 18 21 24 27")
		var previous workflow.Run
		for _, id := range listed(reports(t).IDs("")(ctx, "")) {
			run := ok(reports(t).From(ctx).Status(ctx, id))
			equal(t, run.Status.Finished() && !run.Started.Before(previous.Ended), true)
			previous = run
		}
	})
}

// See github.com/apache/airflow/issues/9975.
func TestNoOverlapWaitsForARunStartedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReports(t, store.NewMemory(), 1, "", &[]workflow.Option{onCron("* * * * *", ""), workflow.NoOverlap()})
		check(reports(t).From(c.App(0)).Start(t.Context(), "2000-01-01T00:00:00Z", time.Now().UTC().Truncate(time.Hour)))
		sleepTo("2000-01-01 00:02:20")
		wantReports(c.App(0), t, "2000-01-01T00:", "00 02")
	})
}
