//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/sqlstep/pgxstep"
	"github.com/troupe-go/troupe/workflow"
)

// An execute executes a statement in a step's transaction.
type execute func(statement string) error

// An adapter is sqlstep.Do or pgxstep.Do.
type adapter func(w workflow.Ctx, f func(context.Context, execute) error, options ...entity.Option) (string, error)

func withSQL(w workflow.Ctx, f func(context.Context, execute) error, options ...entity.Option) (string, error) {
	return sqlstep.Do(w, "step", func(ctx context.Context, tx *sql.Tx) (string, error) {
		return "done", f(ctx, func(statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
	}, options...)
}

func withPgx(w workflow.Ctx, f func(context.Context, execute) error, options ...entity.Option) (string, error) {
	return pgxstep.Do(w, "step", func(ctx context.Context, tx pgx.Tx) (string, error) {
		return "done", f(ctx, func(statement string) error {
			_, err := tx.Exec(ctx, statement)
			return err
		})
	}, options...)
}

var adapters = map[string]adapter{"sql": withSQL, "pgx": withPgx}

// flow returns a workflow of one step, whose function gets the run's input.
func (a adapter) flow(f func(ctx context.Context, do execute, input int) error, options ...entity.Option) *flow {
	return workflow.New("w", func(w workflow.Ctx, input int) (string, error) {
		return a(w, func(ctx context.Context, do execute) error { return f(ctx, do, input) }, options...)
	})
}

// executing returns a step's function that executes one statement.
func executing(statement string) func(context.Context, execute, int) error {
	return func(_ context.Context, do execute, _ int) error { return do(statement) }
}

// connect opens a pool that also works behind PgBouncer.
func connect(t testing.TB, url string, connections int, changes ...func(*pgx.ConnConfig)) *database {
	config := must(pgx.ParseConfig(url))
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	for _, change := range changes {
		change(config)
	}
	db := stdlib.OpenDB(*config)
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	t.Cleanup(func() { _ = db.Close() }) // its server may be gone
	return &database{DB: db, faulty: db, postgres: true}
}

// startAll starts the runs with the inputs from first to last.
func startAll(t testing.TB, r *runs, first, last int) {
	for i := first; i <= last; i++ {
		check(r.Start(t.Context(), fmt.Sprint(i), i))
	}
}

// outcomes counts the results and errors of the runs of startAll.
func outcomes(t testing.TB, r *runs, first, last int) string {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	counts := map[string]int{}
	for i := first; i <= last; i++ {
		result, err := r.Result(ctx, fmt.Sprint(i))
		if err != nil {
			result = err.Error()
		}
		counts[result]++
	}
	return fmt.Sprint(counts)
}

// eventually waits in real time.
func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}
