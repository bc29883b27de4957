package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/dsn"
)

func badConfig(err error) error { return fmt.Errorf("%w: cassandra: %w", store.ErrBadArgument, err) }

// openDatabase connects, and prepares the keyspace.
func openDatabase(ctx context.Context, url string, set settings) (*database, error) {
	watchdog, routing := cql.NewWatchdog(set.cluster), cql.NewRouting(set.cluster)
	session, err := connect(ctx, set.cluster)
	if err != nil {
		err = fmt.Errorf("connect to %v (%s): %w", set.cluster.Hosts, connectionAdvice(set, err), err)
		return nil, fmt.Errorf("cassandra: %w", dsn.Error(strings.TrimSpace(url), err))
	}
	db := newDatabase(cql.NewDB(session, set.keyspace, set.cluster.Consistency, set.cluster.SerialConsistency))
	db.feedCounts = set.feedCounts
	stopProbes := cql.Background(func(ctx context.Context) { watchdog.Run(ctx, session) }, func(ctx context.Context) { routing.Run(ctx, db.DB, watchdog) })
	guard, err := prepare(ctx, db, set)
	if err != nil {
		stopProbes()
		session.Close()
		return nil, fmt.Errorf("cassandra: %w", err)
	}
	stopGuard := cql.Background(guard.run)
	db.close = func() {
		stopGuard()
		stopProbes()
		session.Close()
	}
	return db, nil
}

// prepare checks the settings, and creates the tables.
func prepare(ctx context.Context, db *database, set settings) (guard dataCenterGuard, err error) {
	if err := checkCommitLog(ctx, db.Session, set); err != nil {
		return guard, err
	}
	if err := checkKeyspace(ctx, db, set); err != nil {
		return guard, err
	}
	if err := createSchema(ctx, db, set); err != nil {
		return guard, err
	}
	if err := db.passGate(ctx); err != nil {
		return guard, err
	}
	if err := checkQuorum(ctx, db); err != nil {
		return guard, err
	}
	if err := extendSchema(ctx, db, set); err != nil {
		return guard, err
	}
	if err := db.checkConverted(ctx, set); err != nil {
		return guard, err
	}
	guard, err = newDataCenterGuard(ctx, db)
	if err != nil {
		return guard, err
	}
	return guard, guard.enter(ctx)
}

// connect returns when ctx ends. The driver takes no context, so its attempt continues until its own
// timeout.
func connect(ctx context.Context, c *gocql.ClusterConfig) (*gocql.Session, error) {
	var session *gocql.Session
	done := make(chan error)
	go func() {
		var err error
		session, err = c.CreateSession()
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				session.Close()
			}
		}
	}()
	select {
	case err := <-done:
		return session, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func checkCommitLog(ctx context.Context, s *gocql.Session, set settings) error {
	if set.anyCommitLog {
		return nil
	}
	var mode string
	if err := s.Query(`SELECT value FROM system_views.settings WHERE name = 'commitlog_sync'`).ScanContext(ctx, &mode); err != nil {
		return fmt.Errorf("read commitlog_sync (commitlog=any in the URL skips this): %w", err)
	}
	if mode == "periodic" {
		return errors.New("commitlog_sync is periodic, so a crash can lose acknowledged events and fencing epochs: " +
			"set it to batch or group, or accept that with commitlog=any in the URL")
	}
	return nil
}

// checkQuorum detects a keyspace with more replicas than servers. Transactions can succeed in it, so
// the first failure would otherwise come when an entity's rows move to the archive.
func checkQuorum(ctx context.Context, db *database) error {
	err := archive{db.partition("", driver.TypeID{}, "")}.rows(eventPart, 0, `key = ''`).ExecContext(ctx)
	if e, ok := errors.AsType[*gocql.RequestErrUnavailable](err); ok {
		return fmt.Errorf("a quorum is %d replicas, and %d are up: start more servers, or lower the keyspace's replication factor: %w",
			e.Required, e.Alive, err)
	}
	return err
}
