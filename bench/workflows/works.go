package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/floor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

// A kind selects the application that a node runs.
type kind string

const (
	steps      kind = "steps"    // runs of empty steps
	dbosSteps  kind = "dbos"     // the same in DBOS Transact
	floorSteps kind = "floor"    // only a row for each of their commits
	expiring   kind = "expiring" // runs of empty steps with a short Retention
	manyTypes  kind = "types"    // an operation uses each of many types once
)

// An app is the work of one node.
type app struct {
	run   func(steps int) int // starts a run under a random ID, and returns its result
	drain func()              // if not nil, waits for the work that follows a round's last result
}

const retention = 2 * time.Second

var (
	counting = workflow.New("counting", countSteps)
	brief    = workflow.New("brief", countSteps, workflow.Retention(retention))

	counters = entity.EventSourced("counter", func(n *int, _ any) { *n++ }, entity.Event[int]("added"))
	add      = entity.Method(counters, "add", func(_ *int, c entity.Ctx, sum int) (int, error) {
		c.Emit(1)
		return sum + 1, nil
	})
	total = entity.Method(counters, "total", func(n *int, _ entity.Ctx, _ entity.None) (int, error) { return *n, nil })
)

func countSteps(w workflow.Ctx, n int) (sum int, err error) {
	for i := range n {
		sum, err = workflow.Step(w, strconv.Itoa(i), func(context.Context) (int, error) { return sum + 1, nil })
		if err != nil {
			return 0, err
		}
	}
	return sum, nil
}

func countInDBOS(c dbos.Context, n int) (sum int, err error) {
	for range n {
		sum, err = dbos.RunAsStep(c, func(context.Context) (int, error) { return sum + 1, nil })
		if err != nil {
			return 0, err
		}
	}
	return sum, nil
}

func execute[I any](ctx context.Context, runs *workflow.Runs[I, int], id string, input I) int {
	check(runs.Start(ctx, id, input))
	return must(runs.Result(ctx, id))
}

func joinSteps(ctx context.Context, node *troupe.Node) app {
	runs := must(counting.Join(node))
	return app{run: func(n int) int { return execute(ctx, runs, uuid.NewString(), n) }}
}

func joinExpiring(ctx context.Context, node *troupe.Node) app {
	runs := must(brief.Join(node))
	var last atomic.Pointer[string]
	run := func(n int) int {
		id := uuid.NewString()
		last.Store(&id)
		return execute(ctx, runs, id, n)
	}
	drain := func() {
		time.Sleep(retention)
		for count(ctx, runs.Manager, workflow.Succeeded) > 0 {
			time.Sleep(200 * time.Millisecond)
		}
		if _, err := runs.Inspect(ctx, *last.Load()); !errors.Is(err, workflow.ErrNotFound) {
			panic(fmt.Sprint("a run has not expired: ", err))
		}
	}
	return app{run: run, drain: drain}
}

func startDBOS(ctx context.Context, url, schema string) (_ app, stop func()) {
	config := must(pgxpool.ParseConfig(url))
	config.MaxConns = 20
	c := must(dbos.NewContext(ctx, dbos.Config{
		AppName: "peer", SystemDBPool: must(pgxpool.NewWithConfig(ctx, config)), DatabaseSchema: schema,
		Logger: slog.New(slog.DiscardHandler),
	}))
	dbos.RegisterWorkflow(c, countInDBOS)
	check(dbos.Launch(c))
	run := func(n int) int { return must(must(dbos.RunWorkflow(c, countInDBOS, n)).GetResult()) }
	return app{run: run}, func() { check(dbos.Shutdown(c, 5*time.Second)) }
}

// startFloor commits a row for the start of a run, and one for each step.
func startFloor(ctx context.Context, url, schema string) (_ app, stop func()) {
	check(postgres.Migrate(ctx, postgres.Config{URL: url, Schema: schema}))
	journal := must(floor.Open(ctx, url, schema))
	run := func(n int) int {
		id := uuid.NewString()
		for seq := range int64(n + 1) {
			check(journal.Commit(floor.Row{Entity: id, Seq: seq + 1}))
		}
		return n
	}
	return app{run: run}, journal.Close
}

// timed executes one run and checks its result.
func (a app) timed(steps int) time.Duration {
	began := time.Now()
	expect("result of a run", a.run(steps), steps)
	return time.Since(began)
}

// each calls f with the numbers in [from, to) as IDs, from 64 goroutines.
func each(from, to int, f func(id string)) {
	const goroutines = 64
	var all sync.WaitGroup
	for g := range goroutines {
		all.Go(func() {
			for i := from + g; i < to; i += goroutines {
				f(strconv.Itoa(i))
			}
		})
	}
	all.Wait()
}

func expect[T comparable](what string, got, want T) {
	if got != want {
		panic(fmt.Sprintf("%s: got %v, want %v", what, got, want))
	}
}
