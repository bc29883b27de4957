//go:build full || acceptance

package deploytest_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/topic"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

func accountsOf[S any](name string, apply func(*S, any), o ...entity.Option) (*entity.Type[S], entity.Op[S, int, int]) {
	typ := entity.EventSourced(name, apply, append(o, entity.Event[int]("paid"))...)
	return typ, entity.Method(typ, "pay", func(_ *S, c entity.Ctx, times int) (int, error) {
		for range times {
			c.Emit(1)
		}
		if times == 0 {
			c.Delete()
		}
		return int(executed.Add(1)), nil
	})
}

var (
	accounts, pay     = accountsOf("account", func(s *one, _ any) { s.N++ })
	pruned, payPruned = accountsOf("pruned", func(s *one, _ any) { s.N++ }, entity.SnapshotEvery(3), entity.KeepEvents(1))
	charges           = charging(99)
)

func joining(declarations ...entity.Joinable) app.StartFunc {
	return func(ctx context.Context, n *app.Node) (http.Handler, error) {
		_, err := entity.Join(ctx, n.Node, n.Sharding, declarations...)
		return nil, err
	}
}

func settings(url string, flags ...string) app.Config {
	return must(app.Service{}.Load(append(flags, "-store", url, "-log", "error"), nil))
}

// serve runs the unchanged build.
func serve(t testing.TB, url string) (_ context.Context, stop func() error) {
	n, _, stop, err := app.Embed(t.Context(), app.Service{}, "-store", url, "-listen", "127.0.0.1:0", "-log", "error")
	must(0, err)
	t.Cleanup(func() { must(0, stop()) })
	return must(entity.Join(t.Context(), n.Node, n.Sharding, accounts, pruned, charges)), stop
}

func inParallel(n int, f func(id string)) {
	var all sync.WaitGroup
	for worker := range 200 {
		all.Go(func() {
			for i := worker; i < n; i += 200 {
				f(fmt.Sprint(i))
			}
		})
	}
	all.Wait()
}

func startCharges(ctx context.Context, n, days int) {
	inParallel(n, func(id string) {
		must(0, charges.From(ctx).Start(ctx, id, days))
		for must(charges.From(ctx).Status(ctx, id)).Status == workflow.Running {
			time.Sleep(50 * time.Millisecond)
		}
	})
}

func wantText(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("want %q in: %v", part, got)
		}
	}
}

func TestACheckBesideTraffic(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) { checkBesideTraffic(t, "sqlite:"+filepath.Join(t.TempDir(), "a.db")) })
	t.Run("postgres", func(t *testing.T) { checkBesideTraffic(t, pgtest.New(t).URL()) })
}

func checkBesideTraffic(t *testing.T, url string) {
	_, err := app.Check(t.Context(), settings(url), joining())
	wantText(t, err, "-store")
	ctx, _ := serve(t, url)
	for range 12 {
		must(pay(ctx, accounts.From(ctx), "ann\x1b[2J", 100))
	}
	startCharges(ctx, 300, 1)
	changed, _ := accountsOf("account", func(s *two, _ any) { s.N++; s.Extra++ })
	_, err = app.Check(ctx, settings(url), joining(changed, charging(0)))
	wantText(t, err, "workflow.charge: 300 of its open runs", `account: 1 of its entities, such as ["ann\x1b[2J"]`, "two.Extra", "Findings: 2")
	_, err = app.Check(ctx, settings(url, "-cluster", "misspelt"), joining())
	wantText(t, err, `no cluster "misspelt"`)
	must(app.Check(ctx, settings(url, "-check-skip", "account, workflow.charge"), joining(changed)))

	busy, stop := context.WithCancel(ctx)
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()
	for worker := range 4 {
		traffic.Go(func() {
			for i := 0; busy.Err() == nil; i++ {
				must(pay(ctx, accounts.From(ctx), fmt.Sprint(worker), i%4*300))
				must(payPruned(ctx, pruned.From(ctx), fmt.Sprint(worker), i%7))
				must(0, charges.From(ctx).Start(ctx, fmt.Sprint(worker, "-", i), 0))
			}
		})
	}
	for range 10 {
		if _, err := app.Check(ctx, settings(url), joining(accounts, pruned, charges)); err != nil {
			t.Errorf("the unchanged build: %v", err)
		}
	}
}

// The candidate adds every feature that writes when it is joined, and does not look at Node.Checking.
func TestACheckWritesAndExecutesNothing(t *testing.T) {
	url := pgtest.New(t).URL()
	ctx, stop := serve(t, url)
	startCharges(ctx, 3, 1)
	must(pay(ctx, accounts.From(ctx), "ann", 1))
	must(0, pay.SendAt(ctx, accounts.From(ctx), "ann", time.Now().Add(2*time.Second), 1))
	must(0, stop())
	db := must(sql.Open("pgx", url))
	defer db.Close()
	dump := func() (text string) {
		must(0, db.QueryRowContext(ctx, `SELECT schema_to_xml('troupe', true, false, '')::text || schema_to_xml('public', true, false, '')::text`).Scan(&text))
		return fmt.Sprint(executed.Load(), text)
	}
	before := dump()
	typ, op := accountsOf("account", func(s *one, _ any) { s.N++ })
	entity.NewIndex(typ, "n", func(s *one) ([]entity.IndexKey, int) { return []entity.IndexKey{{s.N}}, 0 })
	scheduled := workflow.New("scheduled", func(workflow.Ctx, time.Time) (int64, error) { return executed.Add(1), nil }, workflow.Schedule(deliver.Every(time.Second)))
	for _, ring := range []*shard.Ring{nil, {}} {
		must(app.Check(t.Context(), settings(url), func(ctx context.Context, n *app.Node) (http.Handler, error) {
			if !n.Checking {
				t.Error("Checking is not set")
			}
			ctx = must(entity.Join(ctx, n.Node, entity.Sharding{Ring: ring}, typ, charges, scheduled))
			handler := projection.ExactlyOnce(db, func(context.Context, *sql.Tx, []projection.Event) error { return nil }, nil)
			must(projection.Join(n.Node, typ.From(ctx), projection.Config{Name: "new", Handler: handler}))
			must(topic.Open[int](n.Node, "news"))
			must(singleton.Join(n.Node, singleton.Type[one]{
				Name: "clock", Protocol: wire.MustProtocol[one](wire.Message("tick", one{})),
				Start: func(*actor.Ctx[one]) (actor.Behavior[one], error) {
					return nil, fmt.Errorf("start %d", executed.Add(1))
				},
			}))
			must(outbox.Join(ctx, n.Node, db))
			err := errors.Join(n.WhenUp(ctx), sqlstep.Join(ctx, n.Node, db), op.SendDurable(ctx, typ.From(ctx), "ann", 1),
				app.CreateTables(ctx, must(n.SQL()), "CREATE TABLE t (a int)"))
			brief, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			if _, err := op(brief, typ.From(ctx), "ann", 1); err == nil {
				t.Error("a call has succeeded")
			}
			return nil, err
		}))
	}
	if after := dump(); after != before {
		t.Errorf("the executions and the database were\n%s\nand are\n%s", before, after)
	}
}

func TestTheFlagPrintsAReportInsteadOfServing(t *testing.T) {
	dir := t.TempDir()
	url := "sqlite:" + filepath.Join(dir, "a.db")
	ctx, _ := serve(t, url)
	startCharges(ctx, 7, 1)
	defer func(original *os.File) { os.Stdout = original }(os.Stdout)
	run := func(flag string, start app.StartFunc) ([]byte, error) {
		os.Stdout = must(os.Create(filepath.Join(dir, "out")))
		defer os.Stdout.Close()
		err := app.Run(ctx, settings(url, flag), start)
		return must(os.ReadFile(os.Stdout.Name())), err
	}
	wantText(t, string(must(run("-check", joining(charges)))), "Checked 7 of 7 open runs of workflow.charge.", "Findings: 0")
	out, err := run("-check=json", joining())
	var report struct {
		Findings []struct {
			Type  string
			Count int
		}
	}
	must(0, json.Unmarshal(out, &report))
	wantText(t, fmt.Sprint(report, err), "{[{workflow.charge 7}]}", "does not fit")
	_, _, _, err = app.Embed(ctx, app.Service{}, "-store", url, "-check")
	wantText(t, err, "must call app.Check")
}

type unreadableStore struct{ *store.Memory }

func (unreadableStore) Load(context.Context, driver.TypeID, []driver.Query) ([]driver.History, error) {
	return nil, errors.New("the disk has failed")
}

func inMemory(t *testing.T) (*troupetest.Cluster[context.Context], app.Config) {
	db := store.NewMemory()
	cluster := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
		return entity.Join(t.Context(), n, entity.Sharding{}, accounts, charges)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	return cluster, app.Config{Node: troupe.Config{Name: cluster.Node(0).Name(), Store: db, Log: slog.New(slog.DiscardHandler)}}
}

func TestACheckGoesOnBesideCodeThatHangsOrPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, config := inMemory(t)
		ctx := cluster.App(0)
		inParallel(6000, func(id string) { must(pay(ctx, accounts.From(ctx), id, 1)) })
		startCharges(ctx, 50, 1)
		panics, _ := accountsOf("account", func(*one, any) { panic("bad\x1b[2J") })
		hangs := workflow.New("charge", func(w workflow.Ctx, _ int) (int, error) {
			if w.ID() == "7" {
				<-ctx.Done()
			}
			must(workflow.Step(w, "begin", func(context.Context) (int, error) { return 0, nil }))
			return 0, workflow.Sleep(w, "charge", day)
		})
		_, err := app.Check(ctx, config, joining(panics, hangs))
		wantText(t, err, `1 of its open runs, such as ["7"]`, "Checked 50 of 50 open", "5000 of its entities", "Checked 5000 of 6000", "panic: bad [2J", "Findings: 2")

		config.Node.Store = unreadableStore{config.Node.Store.(*store.Memory)}
		_, err = app.Check(ctx, config, joining(accounts, charges))
		wantText(t, err, "the check is incomplete: the disk has failed")
	})
}

func TestEndedRunsOfTheRunningDeploymentAreEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, config := inMemory(t)
		startCharges(cluster.App(0), 250, 0)
		time.Sleep(time.Minute)
		_, err := app.Check(t.Context(), config, joining(charging(0)))
		wantText(t, err, "200 of its ended runs", "further ones were not counted")
		must(0, cluster.Restart(0))
		time.Sleep(time.Minute)
		wantText(t, string(must(app.Check(t.Context(), config, joining(charging(0))))), `"findings":[]`)
	})
}

// A NaN equals nothing, and the nonce makes all encodings differ.
func TestAStateWithANaNIsNoFinding(t *testing.T) {
	type average struct{ Mean float64 }
	synctest.Test(t, func(t *testing.T) {
		cluster, config := inMemory(t)
		typ, add := accountsOf("average", func(s *average, _ any) { s.Mean = math.NaN() }, entity.SnapshotEvery(2), entity.Codec(scrambled{wire.CBOR}))
		must(add(t.Context(), must(typ.Join(cluster.Node(0))), "a", 3))
		report, err := app.Check(t.Context(), config, joining(typ))
		wantText(t, fmt.Sprint(string(report), err), `"findings":[]`, `"checked":1`)
	})
}

// BenchmarkCheck checks a million entities and 10,000 open runs on PostgreSQL.
func BenchmarkCheck(b *testing.B) {
	url := pgtest.New(b).URL()
	ctx, stop := serve(b, url)
	startCharges(ctx, 10_000, 1)
	inParallel(1_000_000, func(id string) { must(pay(ctx, accounts.From(ctx), id, 1)) })
	must(0, stop())
	for b.Loop() {
		b.Logf("%s", must(app.Check(b.Context(), settings(url), joining(accounts, charges))))
	}
}
