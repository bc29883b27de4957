// Package sqlstep runs a step of a workflow as a transaction in the application's PostgreSQL or SQLite
// database, which need not be Troupe's store. Call [Join] on every node, and [Do] in a workflow.
//
//   - If Do returns a result, the transaction has committed exactly once, whichever nodes have crashed
//     or executed the run at the same time. Each replay returns that result.
//   - If Do returns the error of its function, no attempt has committed, and none will.
//   - The copy of a result in the application's database is erased within seconds once the run has
//     stored it or is deleted, and never before.
//
// Package pgxstep has Do for pgx.Tx.
//
// Its example is in package store/sqlite, so that importing this one downloads no driver.
package sqlstep

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/sqlstep/internal/steps"
	"github.com/troupe-go/troupe/workflow"
)

// Schema is one PostgreSQL statement that creates the tables as [Join] does. If the application's role
// may not create tables, execute it in a migration. It closes new tables to PUBLIC and to the roles of
// a data API, such as Supabase's anon, and leaves the privileges of existing tables unchanged.
const Schema = pgtables.StepsMigration

// Join makes db the database of the SQL steps on a node or in a Sandbox, and prunes their table until
// that stops. Call it once on every node, with the same database, before joining the workflows. ctx
// limits only the call. Steps leave a part of db's connections to others, so limit those first.
func Join(ctx context.Context, host entity.Host, db *sql.DB) error {
	if err := steps.Join(ctx, host, db); err != nil {
		return fmt.Errorf("sqlstep: %w", err)
	}
	return nil
}

// Do is workflow.Step for a function whose effects are in tx. It commits if f returns no error. f may run
// several times, and must not end the transaction.
//
// The options limit the attempts of f, but the step ends only once the database has confirmed its
// outcome. Waiting for a connection uses no attempt or timeout, and neither does a conflict that the
// database asks to repeat. A commit that a deferred constraint refuses fails the step at once.
//
// A step that fails has had no effect, so its workflow.Ctx.Undo runs only if it has succeeded.
//
// entity.Interruptible is not an option of the step. As the workflow's default, it lets a cancellation end the
// step between two attempts, which then has had no effect.
func Do[R any](w workflow.Ctx, name string, f func(ctx context.Context, tx *sql.Tx) (R, error), options ...entity.Option) (R, error) {
	return steps.Do(w, name, transact, f, options)
}

// Isolation is an option of [Do], pgxstep.Do and workflow.StepDefaults that sets the isolation level of a
// step's transaction. The default is that of the database's role. SQLite is always serializable.
// sql.LevelWriteCommitted and sql.LevelLinearizable stall the run.
func Isolation(level sql.IsolationLevel) entity.Option {
	return work.Option[entity.Option](func(p *work.Policy) { p.Isolation = int(level) })
}

func transact(ctx context.Context, db *sql.DB, f func(steps.Tx) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // fails only if it is closed
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	query := func(query string, args ...any) steps.Row { return tx.QueryRowContext(ctx, query, args...) }
	if err := f(steps.Tx{Native: tx, QueryRow: query}); err != nil {
		return err
	}
	err = tx.Commit()
	if err != nil && ctx.Err() == nil {
		// SQLite keeps a transaction open if its commit is refused, and not every driver ends it.
		_, _ = conn.ExecContext(ctx, `ROLLBACK`)
	}
	return err
}
