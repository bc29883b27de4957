package steps

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/workflow"
)

// A Row is the result of a query. Without one, Scan's error matches sql.ErrNoRows.
type Row interface{ Scan(into ...any) error }

// A Tx is an open transaction.
type Tx struct {
	Native   any // for the application's function
	QueryRow func(query string, args ...any) Row
}

// A Transactor calls f in a transaction, which it commits unless f fails or panics.
type Transactor func(ctx context.Context, db *sql.DB, f func(Tx) error) error

type poolKey struct{}

func poolOf(n work.Node) *atomic.Pointer[pool] {
	return n.Component(poolKey{}, func() any { return new(atomic.Pointer[pool]) }).(*atomic.Pointer[pool])
}

// Join is sqlstep.Join.
func Join(ctx context.Context, host entity.Host, given *sql.DB) error {
	n, err := appsql.NodeOf(host)
	if err != nil || observe.IsDryRun(n.Store()) {
		return err
	}
	db, err := appsql.Open(ctx, n, given, pgtables.Steps, `SELECT 1 FROM troupe_steps, troupe_steps_pruned LIMIT 0`)
	if err != nil {
		return err
	}
	err = checkTransactions(ctx, db)
	if err != nil {
		return err
	}
	if err := bindTables(ctx, n, db); err != nil {
		return err
	}
	if err := db.CheckDriver(ctx); err != nil {
		return err
	}
	p := newPool(db)
	first := poolOf(n).CompareAndSwap(nil, p)
	if !first {
		return errors.New("it is already joined on this node")
	}
	observe.Of(n).Reporters.Add(p.waits)
	appsql.Loop{
		Kind: waitKind, Every: pruneEvery, Do: pruner{n, db}.prune,
		Act: "check the application's database and the store; results stay in troupe_steps meanwhile",
	}.Start(n)
	if node, clustered := n.(member); clustered && db.Postgres {
		appsql.Loop{
			Kind: waitKind, Every: reapEvery, Do: (&reaper{node: node, pool: p}).reap,
			Act: "check the application's database, and that all nodes use the same role in it",
		}.Start(n)
	}
	return nil
}

// bindTables refuses a second cluster of the same name, which would erase this one's results and end its transactions.
func bindTables(ctx context.Context, n work.Node, db appsql.DB) error {
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	binding := pgtables.Binding{Table: "troupe_steps_pruned", Key: "cluster", Value: "horizon", Row: "$1, $2"}
	return appsql.Repeat(ctx, func() error { return binding.Bind(ctx, db.DB, n.Name(), startup.Of(n.Store()).Schema) })
}

func checkTransactions(ctx context.Context, db appsql.DB) error {
	if !db.Postgres {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin a transaction (a pooler must use transaction or session pooling): %w", err)
	}
	return tx.Rollback()
}

// Do is sqlstep.Do for the transactions of type T that transact begins.
func Do[T, R any](w workflow.Ctx, name string, transact Transactor, f func(context.Context, T) (R, error), options []entity.Option) (R, error) {
	s := newStep(w, name, erased.TypeFor[R](), options, transact, func(ctx context.Context, tx any) (any, error) {
		r, err := f(ctx, tx.(T))
		return &r, err
	})
	return workflow.Step(w, name, func(ctx context.Context) (r R, err error) {
		err = s.attempt(stream.Without(ctx), &r) // chunks cannot commit with the transaction
		return r, err
	}, endless(options, s.Policy)...)
}

// endless keeps package workflow from ending a step whose outcome is unknown. The step applies the
// application's limits and a cancellation itself.
func endless(options []entity.Option, given work.Policy) []entity.Option {
	settles := work.Option[entity.Option](func(p *work.Policy) { p.Interruptible, p.Settles, p.Atomic = false, given.Interruptible, true })
	return append(slices.Clip(options), entity.Attempts(0), entity.RetryFor(entity.Forever), entity.Timeout(given.Timeout+maxWait), settles)
}

type stallError struct{ error }

func (e stallError) Unwrap() error { return e.error }

// Stall marks an error that only a deployment can fix. It stalls the run.
func Stall(err error) error { return stallError{definition.Stall(err)} }

// stalls reports whether an attempt's error stalls its run.
func stalls(err error) bool {
	_, marked := errors.AsType[stallError](err)
	_, panicked := errors.AsType[*work.Panic](err)
	return marked || panicked
}
