package steps

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/appsql"
	"github.com/troupe-go/troupe/internal/runhook"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/persist"
)

// A transaction is one attempt's use of its step's row.
type transaction struct {
	step   *step
	db     appsql.DB
	key    string
	number int
}

var (
	errBusy       = errors.New("sqlstep: the transaction of another attempt is still open")
	errSuperseded = errors.New("sqlstep: another execution has ended the step")
	errPruned     = errors.New("sqlstep: the horizon in troupe_steps_pruned is ahead of this node's clock")
)

// commit applies f unless the step is applied, and returns the first result. With a nil f it fences
// off this attempt and all earlier ones instead, and returns nil unless the step is applied.
func (t transaction) commit(ctx context.Context, f function) ([]byte, error) {
	data, err := t.commitIfOpenAt(ctx, t.step.OpenAt, f)
	if !errors.Is(err, errPruned) {
		return data, err
	}
	// The store is read outside the transaction, whose lock on SQLite would block it.
	asked := time.Now()
	states, err := runhook.Workflow.Read(ctx, t.step.Node, t.step.Workflow, t.step.Run)
	if err != nil {
		return nil, fmt.Errorf("sqlstep: read the run: %s", err.Error()) // never permanent
	}
	if states(t.step.Name, t.key) != runhook.Open {
		return nil, errSuperseded
	}
	return t.commitIfOpenAt(ctx, asked, f)
}

// commitIfOpenAt waits for another attempt without a connection. The successors of a frozen node's steps
// would otherwise fill the pool.
func (t transaction) commitIfOpenAt(ctx context.Context, openAt time.Time, f function) ([]byte, error) {
	for tries := 0; ; tries++ {
		data, err := t.tryCommit(ctx, openAt, f)
		if !errors.Is(err, errBusy) {
			return data, err
		}
		work.Backoff(ctx, tries)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

func (t transaction) tryCommit(ctx context.Context, openAt time.Time, f function) (data []byte, err error) {
	err = t.step.transact(ctx, t.db.DB, func(tx Tx) (err error) {
		switch err = t.claim(tx, openAt, f != nil); {
		case errors.Is(err, sql.ErrNoRows):
			data, err = t.firstResult(tx)
		case err == nil && f != nil:
			data, err = t.apply(ctx, tx, f)
		}
		return err
	})
	return data, err
}

// rank orders the attempts of all executions of a step. The key makes it unique in the table.
func (t transaction) rank() []byte {
	return fmt.Appendf(nil, "%016x%08x%08x%s", t.step.Generation, t.step.Length, t.number, t.key)
}

// lock returns errBusy if another attempt's transaction is open on PostgreSQL. It also limits how long this
// one keeps its locks if its node freezes.
func (t transaction) lock(tx Tx) error {
	if !t.db.Postgres {
		return nil
	}
	limit := fmt.Sprint(min(t.step.Policy.Timeout.Milliseconds()+1000, math.MaxInt32))
	var locked bool
	err := tx.QueryRow(`SELECT set_config('idle_in_transaction_session_timeout', $1, true),
		pg_try_advisory_xact_lock(hashtextextended($2, 'troupe_steps'::regclass::bigint))`, limit, t.key).Scan(&limit, &locked)
	if err == nil && !locked {
		return errBusy
	}
	return err
}

// claim locks the row. It returns sql.ErrNoRows if the step is
// applied or a later attempt has given up, and errPruned if a row that said so may have been deleted.
func (t transaction) claim(tx Tx, openAt time.Time, applied bool) error {
	s := t.step
	err := t.lock(tx)
	if err != nil {
		return err
	}
	err = tx.QueryRow(`INSERT INTO troupe_steps AS s (key, attempt, applied, erased, cluster, workflow, run, step)
		VALUES ($1, $2, $3, 0, $4, $5, $6, $7) ON CONFLICT (key) DO UPDATE
		SET attempt = excluded.attempt, applied = excluded.applied, erased = 0, run = excluded.run, step = excluded.step
		WHERE NOT s.applied AND s.attempt <= excluded.attempt RETURNING 1`,
		t.key, t.rank(), applied, s.Node.Name(), s.Workflow, []byte(s.Run), []byte(s.Name)).Scan(new(int))
	if err != nil {
		return err
	}
	var horizon int64 // read by a statement of its own, which sees what the insert has waited for
	err = tx.QueryRow(`SELECT coalesce(max(horizon), 0) FROM troupe_steps_pruned WHERE cluster = $1`, s.Node.Name()).Scan(&horizon)
	if err == nil && openAt.UnixMicro() <= horizon {
		return errPruned
	}
	return err
}

func (t transaction) firstResult(tx Tx) (data []byte, err error) {
	var missing bool
	err = tx.QueryRow(`SELECT result, result IS NULL FROM troupe_steps WHERE key = $1 AND applied AND erased = 0`, t.key).Scan(&data, &missing)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil, errSuperseded
	case missing:
		return nil, Stall(errors.New("sqlstep: the function has committed the transaction itself, so its result is lost"))
	}
	return append([]byte{}, data...), err
}

func (t transaction) apply(ctx context.Context, tx Tx, f function) ([]byte, error) {
	result, err := f(ctx, tx.Native)
	if err != nil {
		return nil, persist.Portable(err, false)
	}
	data, err := t.step.encode(result)
	if err != nil {
		return nil, err
	}
	err = tx.QueryRow(`UPDATE troupe_steps SET result = $1 WHERE key = $2 RETURNING 1`, data, t.key).Scan(new(int))
	if err != nil {
		return nil, fmt.Errorf("sqlstep: write the result: %w", err)
	}
	return data, nil
}
