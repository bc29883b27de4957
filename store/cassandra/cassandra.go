// Package cassandra is a store on Apache Cassandra. [OpenFull] supports every feature of Troupe. [Open]
// costs less, and holds only the journal, snapshots and state of durable entities, fenced state, leases
// and the table of nodes.
//
// Every change is a lightweight transaction on one partition, so the journal is fenced per entity. An
// entity's partition also holds its messages and its outbox, which any node can relay after a crash.
package cassandra

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/dsn"
)

//go:embed schema.cql
var schema string

// A Store implements [store.Store] and [store.Journal]. It is safe for concurrent use.
type Store struct {
	leases
	runners
	noLocks
	describer
	*state
	basicJournal
	db           *database
	stopWatchdog *func() // a pointer keeps Store comparable, as it was released
}

var (
	_ store.Store   = (*Store)(nil)
	_ store.Journal = (*Store)(nil)
)

// Open connects and creates the tables if they are missing. Let one process do that first:
// Cassandra does not serialize schema changes. Open fails if too few replicas are up for a quorum, or if a
// setting would lose acknowledged writes.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	set, err := cfg.parse()
	if err != nil {
		return nil, badConfig(err)
	}
	if set.allFeatures {
		return nil, badConfig(errors.New("the URL has features=all: call OpenFull instead of Open"))
	}
	return open(ctx, cfg.URL, set)
}

func badConfig(err error) error { return fmt.Errorf("%w: cassandra: %w", store.ErrBadArgument, err) }

func open(ctx context.Context, url string, set settings) (*Store, error) {
	watchdog, routing := newWatchdog(set.cluster), newRouting(set.cluster)
	session, err := connect(ctx, set.cluster)
	if err != nil {
		err = fmt.Errorf("connect to %v (%s): %w", set.cluster.Hosts, connectionAdvice(set, err), err)
		return nil, fmt.Errorf("cassandra: %w", dsn.Error(strings.TrimSpace(url), err))
	}
	db := newDatabase(session, set.keyspace, set.cluster.Consistency, set.cluster.SerialConsistency)
	db.feedCounts = set.feedCounts
	stopProbes := background(func(ctx context.Context) { watchdog.run(ctx, session) }, func(ctx context.Context) { routing.run(ctx, db, watchdog) })
	guard, err := prepare(ctx, db, set)
	if err != nil {
		stopProbes()
		session.Close()
		return nil, fmt.Errorf("cassandra: %w", err)
	}
	stopGuard := background(guard.run)
	stop := func() {
		stopGuard()
		stopProbes()
	}
	s := &Store{leases: leases{db}, runners: runners{db}, state: newState(db), db: db, stopWatchdog: &stop}
	s.describer = &startup.Database{Created: db.created, Clusters: s.clustersUnless}
	s.basicJournal = basicJournal{newJournal(db), newRollback(s)}
	return s, nil
}

// prepare checks the settings, and creates the tables.
func prepare(ctx context.Context, db *database, set settings) (guard dataCenterGuard, err error) {
	if err := checkCommitLog(ctx, db.session, set); err != nil {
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
	if err := cmp.Or(db.checkExtended(ctx), checkQuorum(ctx, db)); err != nil {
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

// Close closes the connections.
func (s *Store) Close() error {
	s.rollback.close()
	(*s.stopWatchdog)()
	s.db.session.Close()
	return nil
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
	err := archive{partition{db: db}}.rows(eventPart, 0, `key = ''`).ExecContext(ctx)
	if e, ok := errors.AsType[*gocql.RequestErrUnavailable](err); ok {
		return fmt.Errorf("a quorum is %d replicas, and %d are up: start more servers, or lower the keyspace's replication factor: %w",
			e.Required, e.Alive, err)
	}
	return err
}

// createSchema needs no permission to create anything once the tables exist.
func createSchema(ctx context.Context, db *database, set settings) error {
	var tables int
	err := db.session.Query(`SELECT count(*) FROM system_schema.tables WHERE keyspace_name = ? AND table_name IN ('troupe_records', 'troupe_archive', 'troupe_results')`,
		set.keyspace).ScanContext(ctx, &tables)
	if err != nil || tables == 3 {
		return err
	}
	if set.noMigrate {
		return drivers.ErrNotMigrated
	}
	script := strings.ReplaceAll(schema, "EXISTS ", `EXISTS "`+set.keyspace+`".`)
	if set.replication > 0 {
		script = fmt.Sprintf(`CREATE KEYSPACE IF NOT EXISTS %q WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': %d};`,
			set.keyspace, set.replication) + script
	}
	for statement := range strings.SplitSeq(strings.TrimRight(script, ";\r\n"), ";") {
		if err := db.session.Query(statement).ExecContext(ctx); err != nil {
			return fmt.Errorf("create the tables, which needs the permission CREATE: %w", err)
		}
	}
	if tables == 0 {
		db.created = "keyspace " + set.keyspace
	}
	return nil
}

func unsupported(what string) error {
	return fmt.Errorf("%w: %w: the Cassandra store has no %s", store.ErrBadArgument, errors.ErrUnsupported, what)
}

var errNoLocks = unsupported("ring locks without features=all in its URL, or OpenFull")

// noLocks refuses the part of store.Locks that only a ring uses.
type noLocks struct{}

// CheckLocks implements [store.LockChecker].
func (noLocks) CheckLocks() error { return errNoLocks }

// Sit is not supported.
func (noLocks) Sit(context.Context, store.Ring, store.Seat, time.Duration) (store.Token, error) {
	return 0, errNoLocks
}

// Keep is not supported.
func (noLocks) Keep(context.Context, store.Ring, store.Seat, store.Token, time.Duration) error {
	return errNoLocks
}

// Rise is not supported.
func (noLocks) Rise(context.Context, store.Ring, string, store.Token) error { return errNoLocks }

// Take is not supported.
func (noLocks) Take(context.Context, store.Ring, string, store.Token, []string) ([]store.Lock, error) {
	return nil, errNoLocks
}

// Give is not supported.
func (noLocks) Give(context.Context, store.Ring, string, store.Token, []store.Lock) error {
	return errNoLocks
}

// Table is not supported.
func (noLocks) Table(context.Context, store.Ring) ([]store.TakenSeat, []store.Lock, error) {
	return nil, nil, errNoLocks
}
