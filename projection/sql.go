package projection

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store/driver"
)

// OffsetTable is one PostgreSQL statement that creates the table as [ExactlyOnce] does. If the
// application's role may not create tables, run it in a migration. It closes a new table to PUBLIC and
// to the roles of a data API, and leaves the privileges of an existing table unchanged.
const OffsetTable = pgtables.OffsetsMigration

// ExactlyOnce returns a handler that commits each batch together with its offsets, so that its
// changes in the transaction take effect once. db is any PostgreSQL or SQLite database. reset
// empties the read model for [Projection.Rebuild], and may be nil. Neither function may end the
// transaction. If db loses the offsets in its table troupe_offsets, the projection stops until it is rebuilt.
func ExactlyOnce(db *sql.DB, handle func(context.Context, *sql.Tx, []Event) error, reset func(context.Context, *sql.Tx) error) Handler {
	if db == nil || handle == nil {
		return Handler{}
	}
	return Handler{func(p *Projection, worker int) sink {
		_, isWitness := p.db.(driver.Witness)
		return &sqlSink{
			node: p.node, db: db, handle: handle, onReset: reset, timeout: p.config.Timeout, status: p.Status, readTimes: p.readTimes,
			name: p.id.Cluster + "/" + p.id.Name, worker: worker, workers: p.config.Workers,
			abridges: isWitness && !batch.IsPerEntity(p.db), errNoRow: offsetsLost(p.id.Name, reset != nil && !p.feed.Prunes()),
		}
	}, reset != nil, inTransactions(db, handle, reset)}
}

// A sqlSink keeps a worker's offsets in one row. Every change to the row increments its batches
// column, on which each transaction starts with a compare-and-set.
//
// SQLite numbers parameters by first use, so statements must use them in ascending order.
type sqlSink struct {
	node            *troupe.Node
	db              *sql.DB
	handle          func(context.Context, *sql.Tx, []Event) error
	onReset         func(context.Context, *sql.Tx) error
	status          func(context.Context) (Status, error)
	readTimes       func(context.Context, []driver.Offset) ([]driver.EventTime, error)
	name            string
	worker, workers int
	timeout         time.Duration
	abridges        bool // the journal's commits have a common order; see keptTimes
	errNoRow        error

	version string // of the database; empty until connected
	batches int64
	offsets sinkOffsets
}

var (
	errFenced     = errors.New("the row in troupe_offsets belongs to another worker or generation; if this lasts, rebuild the projection")
	errLostBatch  = errors.New("the read model's database has lost a commit, as after a failover; its events are handled again")
	errSuperseded = errors.New("another worker has done it, or a later rebuild has begun")
)

var offsetsBinding = pgtables.Binding{Table: "troupe_offsets", Key: "projection", Value: "generation", Row: `$1, 0, $2, 0, 0, 0, '{}'`}

func (s *sqlSink) connect(ctx context.Context) error {
	if err := s.prepareTable(ctx); err != nil {
		return err
	}
	return offsetsBinding.Bind(ctx, s.db, s.node.Name(), startup.Of(s.node.Store()).Schema)
}

func (s *sqlSink) prepareTable(ctx context.Context) error {
	if s.version == "" {
		err := s.db.QueryRowContext(ctx, `SELECT version()`).Scan(&s.version)
		if err != nil && s.db.QueryRowContext(ctx, `SELECT sqlite_version()`).Scan(&s.version) != nil {
			return err
		}
	}
	if !strings.HasPrefix(s.version, "PostgreSQL") {
		return s.createTable(ctx, pgtables.Offsets)
	}
	if err := s.createTable(ctx, pgtables.Do(pgtables.Create(pgtables.Offsets, startup.Of(s.node.Store()).Schema))); err != nil {
		return err
	}
	return pgtables.Watch(ctx, s.node, s.db, pgtables.Offsets)
}

func (s *sqlSink) createTable(ctx context.Context, statement string) error {
	if _, err := s.db.ExecContext(ctx, statement); err != nil { // a concurrent creation, or no privilege
		if _, missing := s.db.ExecContext(ctx, `SELECT 1 FROM troupe_offsets LIMIT 0`); missing != nil {
			return err
		}
	}
	return nil
}

// idleLimit returns a condition that is always true. On PostgreSQL it makes the server end the transaction of a frozen worker,
// which would keep its locks. It must be part of each transaction's first statement, where it needs no round trip.
func (s *sqlSink) idleLimit() string {
	if !strings.HasPrefix(s.version, "PostgreSQL") {
		return "true"
	}
	return fmt.Sprintf("(SELECT set_config('idle_in_transaction_session_timeout', '%d', true) <> '')", min(s.timeout.Milliseconds(), math.MaxInt32))
}

func (s *sqlSink) transact(ctx context.Context, f func(*sql.Tx) error) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// offsetsLost is the error of a worker that has made progress, and whose row is missing. A read model that has lost only its
// offsets looks like an empty one, and would get every event a second time.
func offsetsLost(projection string, canRebuild bool) error {
	remedy := "retire the projection, empty the read model and give the projection a new Name"
	if canRebuild {
		remedy = fmt.Sprintf(`run "troupe projections rebuild %s" or call Projection.Rebuild`, projection)
	}
	return fmt.Errorf("troupe_offsets lacks the offsets of events that were already handled, which must not be applied twice: "+
		"check that the handler uses the right database, or %s", remedy)
}

func (s *sqlSink) open(ctx context.Context, generation int64, epoch driver.Epoch, hasProgress func(context.Context) (bool, error)) (map[string]int64, error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	needsRow, err := hasProgress(ctx) // before the transaction, whose lock on SQLite would block the store
	if err != nil {
		return nil, err
	}
	var text []byte
	var batches int64
	err = s.transact(ctx, func(tx *sql.Tx) error { // the update waits for a commit that is in flight
		err := tx.QueryRowContext(ctx, `INSERT INTO troupe_offsets AS o SELECT $1, $2, $3, $4, $5, 0, '{}' WHERE `+s.idleLimit()+`
			ON CONFLICT (projection, worker) DO UPDATE SET term = excluded.term, n = excluded.n, batches = o.batches + 1
			WHERE o.generation = excluded.generation AND (o.term, o.n) <= (excluded.term, excluded.n)
			RETURNING batches, offsets`, s.name, s.worker, generation, int64(epoch.Term), int64(epoch.N)).Scan(&batches, &text)
		if isNew := batches == 0; err == nil && isNew && needsRow {
			return s.errNoRow // the rollback leaves the row missing, so the next attempt fails too
		}
		return err
	})
	if err == nil {
		s.batches = batches
	}
	if errors.Is(err, sql.ErrNoRows) {
		err = errFenced
	}
	if err == nil {
		s.offsets, err = decodeSinkOffsets(text)
	}
	if newest, abridged := s.offsets.times[watermark]; abridged && err == nil {
		delete(s.offsets.times, watermark)
		err = s.completeTimes(ctx, s.offsets, newest)
	}
	return s.offsets.positions, err
}

// completeTimes reads the times that some offsets lack. An event after newest is not the one that was handled, which is lost.
func (s *sqlSink) completeTimes(ctx context.Context, offsets sinkOffsets, newest driver.EventTime) error {
	untimed := offsets.untimed()
	stored, err := s.readTimes(ctx, untimed)
	if err != nil {
		return err
	}
	for i, o := range untimed {
		if stored[i] > newest {
			stored[i] = driver.EventUnwritten
		}
		offsets.times[placeOf(o)] = stored[i]
	}
	return nil
}

// matchJournal first stores the times that the offsets lack, so that a position beyond the journal's end stays wrong
// when new events have filled it.
func (s *sqlSink) matchJournal(ctx context.Context) error {
	if len(s.offsets.untimed()) > 0 {
		if _, err := s.apply(ctx, nil, nil, nil); err != nil {
			return err
		}
	}
	at := s.offsets.list()
	stored, err := s.readTimes(ctx, at)
	if err != nil {
		return err
	}
	for i, o := range at {
		if !isSameEvent(s.offsets.times[placeOf(o)], stored[i]) {
			return fmt.Errorf("it is ahead of the journal, which has lost the event at position %d of shard %.80q: rebuild it", o.Position, o.Shard)
		}
	}
	return nil
}

func (s *sqlSink) apply(ctx context.Context, events []Event, offsets []driver.Offset, times timesByPlace) (uncertain bool, err error) {
	next := s.offsets.moved(offsets, times)
	if err := s.completeTimes(ctx, next, math.MaxInt64); err != nil {
		return false, err
	}
	row := next
	if s.abridges {
		row = next.abridged()
	}
	text := row.encode()
	var rejected error
	err = s.transact(ctx, func(tx *sql.Tx) error {
		err := changeRow(ctx, tx, `UPDATE troupe_offsets SET offsets = $1, batches = batches + 1
			WHERE projection = $2 AND worker = $3 AND batches = $4 AND `+s.idleLimit(), string(text), s.name, s.worker, s.batches)
		if err == nil && len(events) > 0 {
			rejected = guard(func() error { return s.handle(sinceFirstOf(ctx, events), tx, events) })
		}
		return cmp.Or(err, rejected)
	})
	if err == nil {
		s.offsets, s.batches = next, s.batches+1
	}
	return err != nil && rejected == nil, err
}

func (s *sqlSink) positions(ctx context.Context, generation int64) (map[string]int64, error) {
	rows, err := s.db.QueryContext(ctx, `SELECT offsets FROM troupe_offsets WHERE projection = $1 AND generation = $2`, s.name, generation)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	all := map[string]int64{}
	for rows.Next() {
		var text []byte
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(text, &all); err != nil {
			return nil, err
		}
	}
	return all, rows.Err()
}

// verify is needed because database/sql does not show whether a commit has reached a standby.
func (s *sqlSink) verify(ctx context.Context) error {
	if s.batches == 0 {
		return nil
	}
	var stored int64
	err := s.db.QueryRowContext(ctx, `SELECT coalesce(max(batches), 0) FROM troupe_offsets
		WHERE projection = $1 AND worker = $2`, s.name, s.worker).Scan(&stored)
	if err == nil && stored < s.batches {
		return errLostBatch
	}
	return err
}

// reset ignores the stored generations, which may be those of another journal, as after a restore.
// It checks that the rebuild is still pending, and commits only if worker 0's row has not changed
// since. The check precedes the transaction, whose lock on SQLite would block the store.
func (s *sqlSink) reset(ctx context.Context, generation int64) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	var batches int64
	if err := s.db.QueryRowContext(ctx, `SELECT coalesce(max(batches), -1) FROM troupe_offsets
		WHERE projection = $1 AND worker = 0`, s.name).Scan(&batches); err != nil {
		return err
	}
	if now, err := s.status(ctx); err != nil || !now.Resetting || now.Generation != generation {
		return cmp.Or(err, errSuperseded)
	}
	return s.transact(ctx, func(tx *sql.Tx) error {
		for worker := range s.workers {
			if err := changeRow(ctx, tx, `INSERT INTO troupe_offsets AS o SELECT $1, $2, $3, 0, 0, 0, '{}' WHERE `+s.idleLimit()+`
				ON CONFLICT (projection, worker) DO UPDATE
				SET generation = excluded.generation, term = 0, n = 0, batches = o.batches + 1, offsets = '{}'
				WHERE o.worker > 0 OR o.batches = $4`, s.name, worker, generation, batches); err != nil {
				return err
			}
		}
		return guard(func() error { return s.onReset(ctx, tx) })
	})
}

func changeRow(ctx context.Context, tx *sql.Tx, statement string, args ...any) error {
	result, err := tx.ExecContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n == 0 {
		return cmp.Or(err, errFenced)
	}
	return nil
}
