package e2e_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// reports returns a workflow whose runs overlap, and then fail.
func reports(t *testing.T, options ...workflow.Option) *workflow.Workflow[time.Time, int] {
	return workflow.New("report", func(w workflow.Ctx, due time.Time) (int, error) {
		equal(t, due.Format(time.RFC3339), w.ID())
		equal(t, time.Now().Before(due), false)
		_ = workflow.Sleep(w, "work", 90*time.Second)
		return 0, entity.Error("declined")
	}, options...)
}

func onCron(expression, zone string) workflow.Option {
	return workflow.Schedule(cron.Schedule(expression, zone))
}

// wantReports compares the IDs of all runs, without their common parts.
func wantReports(ctx context.Context, t *testing.T, date, want string) {
	t.Helper()
	ids := strings.Join(listed(reports(t).IDs("")(ctx, "")), " ")
	equal(t, strings.NewReplacer(date, "", ":00Z", "").Replace(ids), want)
}

func sleepTo(date string) { time.Sleep(time.Until(ok(time.Parse(time.DateTime, date)))) }

// startReports starts nodes with the options that are current at each start. Node 0 hosts the runs if role is set.
func startReports(t *testing.T, db store.Store, nodes int, role string, options *[]workflow.Option) *troupetest.Cluster[context.Context] {
	return troupetest.New(t, nodes, func(n *troupe.Node) (context.Context, error) {
		return entity.Join(t.Context(), n, entity.Sharding{Shards: 2, Role: role}, reports(t, *options...))
	}, func(i int, c *troupe.Config) {
		c.Store, c.Log = db, slog.New(slog.DiscardHandler)
		if i == 0 {
			c.Roles = []string{"host"}
		}
	})
}

func TestScheduleOverRestartsAndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, options := store.NewMemory(), []workflow.Option{onCron("@daily", "")}
		for _, day := range []string{"01", "02", "03"} { // the nodes run only around midnight, to save time
			sleepTo("2027-01-" + day + " 23:59:00")
			c := startReports(t, db, 3, "", &options)
			sleepTo("2027-01-" + day + " 23:59:59")
			for i := range 3 {
				c.Kill(i)
				check(c.Restart(i))
				time.Sleep(10 * time.Second)
			}
			time.Sleep(time.Minute)
			c.Close()
		}
		sleepTo("2027-01-07 23:57:00")
		c := startReports(t, db, 1, "", &options)
		sleepTo("2027-01-07 23:59:59")
		wantReports(c.App(0), t, "2027-01-", "02T00:00 03T00:00 04T00:00 05T00:00")
		time.Sleep(time.Minute)
		wantReports(c.App(0), t, "2027-01-", "02T00:00 03T00:00 04T00:00 05T00:00 08T00:00")
	})
}

func TestScheduleFollowsDeployments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var options []workflow.Option
		db := store.NewMemory()
		c := startReports(t, db, 2, "host", &options)
		deploy := func(node int, next ...workflow.Option) {
			options = next
			check(c.Leave(node))
			check(c.Restart(node))
		}
		wantAt := func(minute, want string) {
			t.Helper()
			sleepTo("2000-01-01 00:" + minute + ":20")
			wantReports(c.App(1), t, "2000-01-01T00:", want)
		}
		deploy(1, onCron("* * * * *", ""))
		wantAt("01", "")
		contains(t, c.Node(0).Why().Waits, "1 run that its schedule cannot start")
		deploy(0, onCron("* * * * *", ""))
		wantAt("02", "01 02")
		deploy(0, onCron("@yearly", ""))
		wantAt("03", "01 02")
		deploy(0, onCron("* * * * *", "")) // a rollback
		deploy(1, onCron("@yearly", ""))   // the host decides
		wantAt("04", "01 02 04")
		deploy(0)
		deploy(1)
		wantAt("06", "01 02 04")
		equal(t, len(ok(db.DeadLetters(t.Context(), c.Node(0).Name(), 0, 10))), 0)
		for _, m := range ok(db.Messages(t.Context(), c.Node(0).Name(), driver.Position{}, 100)) {
			equal(t, m.Entity == "troupe.schedule", false)
		}
	})
}

// The next start sets the schedule again, so nothing is lost with a request to set it.
func TestACleanStopWithAScheduleWarnsOfNoDrop(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, after := range []time.Duration{0, 4900 * time.Millisecond, 59900 * time.Millisecond} {
			var log strings.Builder
			synctest.Test(t, func(t *testing.T) {
				db, logger := store.NewMemory(), slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
				c := troupetest.New(t, nodes, func(n *troupe.Node) (context.Context, error) {
					return entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, reports(t, onCron("* * * * *", "")))
				}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, logger })
				time.Sleep(after)
				var all sync.WaitGroup
				for i := range nodes {
					all.Go(func() { check(c.Leave(i)) })
				}
				all.Wait()
			})
			if strings.Contains(log.String(), "troupe.schedule") || strings.Contains(log.String(), "may be lost") {
				t.Errorf("%d nodes stop after %v, and log:\n%s", nodes, after, &log)
			}
		}
	}
}

func TestScheduleAcrossClockChanges(t *testing.T) {
	const zone = "Europe/Berlin"
	for name, c := range map[string]struct {
		option         workflow.Option
		from, to, want string
	}{
		"skipped time":    {onCron("30 2 * * *", zone), "03-27 23:00", "03-29 01:00", "28T01:30 29T00:30"},
		"repeated time":   {onCron("30 2 * * *", zone), "10-30 23:00", "10-31 03:00", "31T00:30"},
		"repeated hour":   {onCron("*/30 * * * *", zone), "10-31 00:10", "10-31 02:10", "31T00:30 31T01:00 31T01:30 31T02:00"},
		"skipped hour":    {onCron("*/30 * * * *", zone), "03-28 00:10", "03-28 01:40", "28T00:30 28T01:00 28T01:30"},
		"day of the week": {onCron("0 0 * * 2", ""), "03-22 23:00", "03-23 01:00", "23T00:00"},
		"interval":        {workflow.Schedule(deliver.Every(time.Hour)), "10-31 00:10", "10-31 02:20", "31T01:10 31T02:10"},
	} {
		bubble(t, name, func(t *testing.T) {
			sleepTo("2027-" + c.from + ":00")
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			ok(reports(t, c.option).In(sandbox))
			time.Sleep(time.Minute)
			ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, reports(t, c.option))) // a deployment keeps the due time
			sleepTo("2027-" + c.to + ":00")
			wantReports(ctx, t, "2027-"+c.from[:3], c.want)
		})
	}
}

func TestScheduleRefusesMistakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		for want, flow := range map[string]entity.Joinable{
			"input is a time.Time": workflow.New("count", func(workflow.Ctx, int) (string, error) { return "", nil }, onCron("@daily", "")),
			"or a deliver.Every":   reports(t, workflow.Schedule(deliver.After(time.Hour))),
			"invalid schedule":     reports(t, onCron("daily", "")),
			"never occurs":         reports(t, onCron("0 0 30 2 *", "")),
			"need the option":      reports(t, workflow.NoOverlap()),
			"may be negative":      reports(t, onCron("@daily", ""), workflow.CatchUp(-1)),
			"schedule":             reports(t, onCron("", "")),
		} {
			_, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, flow)
			contains(t, err, want)
		}
		runs := ok(reports(t, onCron("@daily", "")).In(sandbox))
		is(t, runs.Start(t.Context(), "troupe.schedule", time.Now()), store.ErrBadArgument)
	})
}

func TestScheduleOutlastsADatabaseOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, options := storetest.NewFaulty(store.NewMemory()), []workflow.Option{onCron("*/5 * * * *", "")}
		c := startReports(t, db, 1, "", &options)
		sleepTo("2000-01-01 00:04:59")
		db.Set(storetest.LoseRequest)
		sleepTo("2000-01-01 00:11:00")
		db.Set(storetest.None)
		sleepTo("2000-01-01 00:16:00")
		wantReports(c.App(0), t, "2000-01-01T00:", "05 15")
	})
}

func TestScheduleSurvivesACrashRightAfterJoin(t *testing.T) {
	for node := range 3 {
		synctest.Test(t, func(t *testing.T) {
			options := []workflow.Option{onCron("*/2 * * * *", "")}
			db := store.NewMemory()
			c := startReports(t, db, 3, "", &options)
			c.Kill(node)
			sleepTo("2000-01-01 00:04:20")
			wantReports(c.App((node+1)%3), t, "2000-01-01T00:", "02 04")
		})
	}
}

func TestScheduleIsChangedRemovedAndRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox, hourly := entity.NewStrictSandbox(), onCron("@hourly", "")
		defer sandbox.Close()
		ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, reports(t, hourly)))
		deployAt := func(hour string, options ...workflow.Option) *workflow.Runs[time.Time, int] {
			sleepTo("2000-01-01 " + hour + ":30:00")
			return ok(reports(t, options...).In(sandbox))
		}
		deployAt("01", onCron("0 */3 * * *", ""))
		deployAt("03")
		runs := deployAt("07", hourly) // the times without a schedule are not made up for
		time.Sleep(time.Minute)
		contains(t, runs.Cancel(ctx, "troupe.schedule"), "no such run")
		contains(t, runs.Terminate(ctx, "troupe.schedule", ""), "no such run")
		contains(t, runs.Delete(ctx, "troupe.schedule"), "no such run")
		sleepTo("2000-01-01 09:30:00")
		wantReports(ctx, t, "2000-01-01T", "01:00 03:00 08:00 09:00")
		equal(t, len(sandbox.DeadLetters()), 0)
	})
}

func TestScheduleGoesOnAfterATakenID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		flow := workflow.New("report", func(_ workflow.Ctx, due time.Time) (int, error) { return due.UTC().Hour(), nil }, onCron("@hourly", ""))
		runs := ok(flow.In(sandbox))
		check(runs.Start(t.Context(), "2000-01-01T01:00:00Z", time.Now()))
		sleepTo("2000-01-01 02:30:00")
		equal(t, ok(runs.Result(t.Context(), "2000-01-01T01:00:00Z")), 0)
		equal(t, ok(runs.Result(t.Context(), "2000-01-01T02:00:00Z")), 2)
	})
}

// A brokenCodec fails with an error that is not temporary.
type brokenCodec struct {
	wire.Codec
	broken atomic.Bool
}

func (*brokenCodec) Name() string { return "broken" }

func (c *brokenCodec) Append(dst []byte, v any) ([]byte, error) {
	if c.broken.Load() {
		return nil, errors.New("no key")
	}
	return c.Codec.Append(dst, v)
}

func TestScheduleGoesOnAfterADeadLetter(t *testing.T) {
	for name, when := range map[string]deliver.Schedule{"cron": cron.Schedule("*/3 * * * *", ""), "interval": deliver.Every(3 * time.Minute)} {
		bubble(t, name, func(t *testing.T) {
			sandbox, codec := entity.NewStrictSandbox(), &brokenCodec{Codec: wire.JSON}
			defer sandbox.Close()
			ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, reports(t, workflow.Schedule(when), workflow.Codec(codec))))
			sleepTo("2000-01-01 00:05:30")
			codec.broken.Store(true)
			sleepTo("2000-01-01 00:08:00")
			codec.broken.Store(false)
			sleepTo("2000-01-01 00:12:30")
			wantReports(ctx, t, "2000-01-01T00:", "03 09 12")
			equal(t, len(sandbox.DeadLetters()), 1)
		})
	}
}
