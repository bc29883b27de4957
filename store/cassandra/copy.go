package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
)

// A move fills an empty keyspace from a stopped SQL store; see docs/design/cassandra.md. It writes the tables directly,
// because the store's methods would give the events new positions and times.
type move struct {
	storecopy.Move
	url string
}

func moveFrom(ctx context.Context, url string, job storecopy.Move) (storecopy.Report, error) {
	m := move{job, url}
	report, err := m.inspect(ctx)
	if err != nil {
		return storecopy.Report{}, fmt.Errorf("%w; nothing was written", err)
	}
	// A change of the schema is not repeated, because one that has timed out may still be under way. If two servers
	// create the same table at once, they give it different IDs.
	db, err := m.openEmpty(ctx, true)
	if err != nil {
		return storecopy.Report{}, fmt.Errorf("prepare the target's tables: %w; this command has copied no row", err)
	}
	defer db.close()
	if err := db.closeGate(ctx); err != nil { // nodes may still accept the keyspace, and another copy may own it
		return storecopy.Report{}, fmt.Errorf("mark the copy as unfinished, which needs the permission ALTER and tables that no other copy has used: %w; "+
			"no row was copied, so a node would start on an empty store", err)
	}
	admitted, err := m.fill(ctx, db, report)
	if err != nil {
		return storecopy.Report{}, fmt.Errorf("%w; nodes refuse an unfinished copy. To begin again, %s", err, db.howToBeginAgain())
	}
	err = m.persist(ctx, func() error { return db.openGate(ctx, admitted) })
	if err != nil {
		return storecopy.Report{}, fmt.Errorf("the copy is verified, but may not be marked as finished: %w; if nodes refuse it, %s", err, db.howToBeginAgain())
	}
	if admitted == openSince011 {
		report.NeedsRelease = "0.11.0"
	}
	return report, nil
}

// inspect makes the quick checks before it reads the whole source.
func (m move) inspect(ctx context.Context) (storecopy.Report, error) {
	if err := m.From.CheckStopped(ctx); err != nil {
		return storecopy.Report{}, err
	}
	db, err := m.openEmpty(ctx, false)
	if err == nil {
		db.close()
	}
	if err != nil && !errors.Is(err, drivers.ErrNotMigrated) {
		return storecopy.Report{}, err
	}
	return m.Inspect(ctx, newRowCheck().check)
}

// openEmpty refuses a keyspace with data. With create, it adds the tables that are missing.
func (m move) openEmpty(ctx context.Context, create bool) (*database, error) {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	set, err := Config{URL: m.url}.parse()
	if err != nil {
		return nil, badConfig(err)
	}
	set.noMigrate = !create
	db, err := openDatabase(ctx, m.url, set)
	if err != nil {
		return nil, err
	}
	if err := db.checkEmpty(ctx); err != nil {
		db.close()
		return nil, err
	}
	return db, nil
}

func (db *database) checkEmpty(ctx context.Context) error {
	empty, err := db.isEmpty(ctx)
	if err != nil {
		return fmt.Errorf("check that the target is empty: %w", err)
	}
	if !empty {
		return fmt.Errorf("the keyspace %s is not empty. If an earlier copy was complete, start the nodes on it; otherwise use a new keyspace", db.Keyspace)
	}
	return nil
}

// fill writes and verifies everything in a closed keyspace. It returns the gate that the data needs.
func (m move) fill(ctx context.Context, db *database, report storecopy.Report) (gate, error) {
	out := newBulkWriter(ctx, db, m.persist)
	c := newConverter(db, out)
	err := c.convertAll(out.ctx, m.Move, report)
	err = cmp.Or(out.close(), err)
	if err == nil {
		err = out.audit.verify(ctx, db, m.persist, m.Counter(storecopy.Verified, out.audit.rows))
	}
	if err == nil {
		err = m.persist(ctx, func() error { return c.cutBeforeSharedFeeds(ctx, coordination.NewState(db.DB)) })
	}
	if ctx.Err() != nil {
		return "", fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	// A write to the source comes first, because it can cause any other error.
	return c.gate, cmp.Or(m.From.CheckUnchanged(ctx), err)
}

// persist repeats an idempotent request until it succeeds, so that the copy outlasts an overload or a restart.
func (m move) persist(ctx context.Context, request func() error) error {
	deadline := time.Now().Add(m.Timeout)
	for pause := 50 * time.Millisecond; ; pause = timing.Double(pause, 2*time.Second) {
		err := request()
		if err == nil || ctx.Err() != nil || isPermanent(err) || time.Now().After(deadline) {
			return err
		}
		m.Retrying(err)
		wake.Sleep(ctx, pause)
	}
}

func isPermanent(err error) bool {
	e, ok := errors.AsType[gocql.RequestError](err)
	return ok && e.Code() == gocql.ErrCodeUnauthorized
}
