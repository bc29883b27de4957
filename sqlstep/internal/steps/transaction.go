package steps

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/workflows/runhook"
)

// A transaction is one attempt's use of its step's row.
type transaction struct {
	step     *step
	pool     *pool
	key      string
	number   int
	f        function // nil for a fence
	timeout  time.Duration
	stopping context.Context // ends when a cancellation asks the step to end
	began    time.Time       // when it first had a connection and its row
}

// A receipt describes the row that a transaction has written or found.
type receipt struct {
	attempt    []byte
	result     []byte // nil unless the step is applied
	replicated bool   // the server has synchronous standbys
}

var (
	errBusy       = errors.New("sqlstep: the transaction of another attempt is still open")
	errSuperseded = errors.New("sqlstep: another execution has ended the step")
	errPruned     = errors.New("sqlstep: the horizon in troupe_steps_pruned is ahead of this node's clock")
)

// fence returns the transaction that keeps t and all earlier attempts from committing.
func (t transaction) fence() *transaction {
	t.number, t.f, t.timeout = t.number+1, nil, appsql.Timeout
	return &t
}

// commit applies f unless the step is applied, and returns the first result. A fence returns nil unless
// the step is applied.
func (t *transaction) commit(ctx context.Context) ([]byte, error) {
	r, err := t.repeat(ctx, t.step.OpenAt)
	if !errors.Is(err, errPruned) {
		return r.result, err
	}
	// The store is read outside the transaction, whose lock on SQLite would block it.
	asked := time.Now()
	reading, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	states, err := runhook.Read(reading, t.step.Node, t.step.Workflow, t.step.Run)
	if err != nil {
		return nil, fmt.Errorf("sqlstep: read the run: %s", err.Error()) // never permanent
	}
	if states(t.step.Name, t.key) != runhook.Open {
		return nil, errSuperseded
	}
	r, err = t.repeat(ctx, asked)
	return r.result, err
}

// confirm makes sure that the standbys have a row. The commit's own wait for them may have been cancelled.
func (t *transaction) confirm(ctx context.Context, r receipt) error {
	return t.pool.Confirm(ctx, fmt.Sprintf(`EXISTS (SELECT FROM troupe_steps WHERE key = %s AND attempt = %s AND applied = %t)`,
		appsql.Text(t.key), appsql.Bytes(r.attempt), r.result != nil))
}

// rank orders the attempts of all executions of a step. The key makes it unique in the table.
func (t *transaction) rank() []byte {
	return fmt.Appendf(nil, "%016x%08x%08x%s", t.step.Generation, t.step.Length, t.number, t.key)
}

// isolations has the levels of PostgreSQL.
var isolations = map[sql.IsolationLevel]string{
	sql.LevelReadUncommitted: "READ UNCOMMITTED",
	sql.LevelReadCommitted:   "READ COMMITTED",
	sql.LevelRepeatableRead:  "REPEATABLE READ",
	sql.LevelSnapshot:        "REPEATABLE READ",
	sql.LevelSerializable:    "SERIALIZABLE",
}

// isolate sets the step's isolation level. SQLite is always serializable.
func (t *transaction) isolate(tx Tx) error {
	level := sql.IsolationLevel(t.step.Policy.Isolation)
	name, supported := isolations[level]
	switch {
	case level == sql.LevelDefault:
		return nil
	case !supported:
		return Stall(fmt.Errorf("sqlstep: the isolation level %q is not supported", level))
	case !t.pool.Postgres:
		return nil
	}
	err := tx.QueryRow(`SET TRANSACTION ISOLATION LEVEL ` + name).Scan()
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	return err
}

// lock returns errBusy if another attempt's transaction is open on PostgreSQL. It also limits how long this
// one waits for locks, and how long it keeps its own if its node freezes.
func (t *transaction) lock(tx Tx, x *execution) error {
	if !t.pool.Postgres {
		return nil
	}
	idleLimit := fmt.Sprint(min(t.timeout.Milliseconds()+1000, math.MaxInt32))
	lockLimit := fmt.Sprint(x.lockWait.Milliseconds())
	if x.lockWait == 0 {
		lockLimit = "" // keeps that of the session
	}
	var locked bool
	var ignored any
	err := tx.QueryRow(`SELECT pg_try_advisory_xact_lock_shared(`+clusterTag+`, $2::bigint::int),
		set_config('idle_in_transaction_session_timeout', $3, true),
		set_config('lock_timeout', coalesce(nullif($4, ''), current_setting('lock_timeout')), true),
		`+appsql.Durable+`, `+appsql.Replicated+`, `+currentScope+`,
		pg_try_advisory_xact_lock(hashtextextended($5, 'troupe_steps'::regclass::bigint))`,
		t.step.Node.Name(), nodeTag(t.step.Node.ID()), idleLimit, lockLimit, t.key,
	).Scan(&ignored, &ignored, &ignored, &ignored, &x.replicated, &x.scope.searchPath, &x.scope.role, &locked)
	if err == nil && !locked {
		return errBusy
	}
	return err
}

// claim locks the row. It returns false if the step is applied, errSuperseded if a later attempt has given up,
// and errPruned if a row that said either may have been deleted.
func (t *transaction) claim(tx Tx, openAt time.Time, x *execution) (claimed bool, _ error) {
	s := t.step
	if t.f != nil && t.stopping.Err() != nil {
		return false, errStopped
	}
	err := t.isolate(tx)
	if err != nil {
		return false, err
	}
	err = t.lock(tx, x)
	if err != nil {
		return false, err
	}
	x.attempt = t.rank()
	err = tx.QueryRow(`INSERT INTO troupe_steps AS s (key, attempt, applied, erased, cluster, workflow, run, step)
		VALUES ($1, $2, $3, 0, $4, $5, $6, $7) ON CONFLICT (key) DO UPDATE
		SET attempt = excluded.attempt, applied = excluded.applied, erased = 0, run = excluded.run, step = excluded.step
		WHERE NOT s.applied AND s.attempt <= excluded.attempt RETURNING 1`,
		t.key, x.attempt, t.f != nil, s.Node.Name(), s.Workflow, []byte(s.Run), []byte(s.Name)).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return false, t.firstResult(tx, &x.receipt)
	}
	if err != nil {
		return false, err
	}
	var horizon int64 // read by a statement of its own, which sees what the insert has waited for
	err = tx.QueryRow(`SELECT coalesce(max(horizon), 0) FROM troupe_steps_pruned WHERE cluster = $1`, s.Node.Name()).Scan(&horizon)
	if err == nil && openAt.UnixMicro() <= horizon {
		return false, errPruned
	}
	return true, err
}

func (t *transaction) firstResult(tx Tx, r *receipt) error {
	var missing bool
	var data []byte
	err := tx.QueryRow(`SELECT attempt, result, result IS NULL FROM troupe_steps WHERE key = $1 AND applied AND erased = 0`, t.key).
		Scan(&r.attempt, &data, &missing)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return errSuperseded
	case missing:
		return Stall(errors.New("sqlstep: the function has committed the transaction itself, so its result is lost"))
	}
	r.result = append([]byte{}, data...)
	return err
}

const inFailedTransaction = "25P02"

// apply calls the function, and writes its result.
func (t *transaction) apply(ctx context.Context, tx Tx, x *execution) error {
	began := time.Now()
	result, err := t.f(ctx, tx.Native)
	mayHaveMetLimit := t.pool.Postgres && x.lockWait > 0 && time.Since(began) >= x.lockWait
	if err != nil {
		err = engine.Portable(err, false)
	} else {
		x.result, err = t.writeResult(tx, x.scope, result)
	}
	state := appsql.State(err)
	hidesCause := err != nil && (state == "" || state == inFailedTransaction)
	if mayHaveMetLimit && hidesCause {
		probe := tx.QueryRow(`SELECT 1`).Scan(new(int))
		x.aborted = appsql.State(probe) == inFailedTransaction
	}
	return err
}

func (t *transaction) writeResult(tx Tx, own scope, result any) ([]byte, error) {
	data, err := t.step.encode(result)
	if err != nil {
		return nil, err
	}
	err = t.within(tx, own, func() error {
		return tx.QueryRow(`UPDATE troupe_steps SET result = $1 WHERE key = $2 RETURNING 1`, data, t.key).Scan(new(int))
	})
	switch {
	case appsql.State(err) == inFailedTransaction:
		return nil, fmt.Errorf("sqlstep: the function has gone on after an error of the database; return that error, or use a savepoint: %w", err)
	case err != nil:
		return nil, fmt.Errorf("sqlstep: write the result: %w", err)
	}
	return data, nil
}

// A scope has the settings of PostgreSQL that decide which tables a statement reaches.
type scope struct{ searchPath, role string }

const currentScope = `current_setting('search_path'), current_setting('role')`

// within calls f in a scope. The function may have chosen that of a tenant, which its deferred triggers still need.
func (t *transaction) within(tx Tx, s scope, f func() error) error {
	if !t.pool.Postgres {
		return f()
	}
	chosen, err := enter(tx, s)
	if err != nil {
		return err
	}
	err = f()
	if err == nil && chosen != s {
		_, err = enter(tx, chosen)
	}
	return err
}

func enter(tx Tx, s scope) (previous scope, err error) {
	var ignored any
	err = tx.QueryRow(`SELECT `+currentScope+`, set_config('search_path', $1, true), set_config('role', $2, true)`, s.searchPath, s.role).
		Scan(&previous.searchPath, &previous.role, &ignored, &ignored)
	return previous, err
}
