// Package cassandra is a store on Apache Cassandra. Call [Open], or import the package so that package app
// accepts cassandra:// URLs.
//
// Every change is a lightweight transaction on one partition, so the journal is fenced per entity. An
// entity's partition also holds its messages and its outbox, which any node can relay after a crash.
package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/dsn"
)

// A Store implements [store.Store]. It is safe for concurrent use.
type Store struct {
	//lint:ignore U1000 batch.IsPerEntity finds its method
	perEntity
	leases
	runners
	describer
	*state
	journal
	transactor
	*inbox
	*scanner
	reminders
	deadLetters
	listing
	indexes
	projections
	retention
	ringLocks
	indexer
	feedDeferrer
	db            *database
	collector     *collector
	stopCollector func()
}

// perEntity keeps the embedded field out of the API.
type perEntity = batch.PerEntity

var _ interface {
	store.Store
	driver.Confirmer
	driver.BacklogCounter
} = (*Store)(nil)

// Open connects and creates the tables if they are missing. Let one process do that first:
// Cassandra does not serialize schema changes. Open fails if too few replicas are up for a quorum, if a
// setting would lose acknowledged writes, or if "troupe migrate" must first convert the keyspace.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	return cfg.open(ctx, func(*settings) {})
}

// open is Open with settings that no URL can express.
func (cfg Config) open(ctx context.Context, adjust func(*settings)) (*Store, error) {
	set, err := cfg.parse()
	if err != nil {
		return nil, badConfig(err)
	}
	adjust(&set)
	db, err := openDatabase(ctx, cfg.URL, set)
	if err != nil {
		return nil, err
	}
	return newStore(db), nil
}

func newStore(db *database) *Store {
	state := newState(db)
	hints := newHints(db, newLanes(db))
	entities := &entities{db: db, hints: hints}
	feeds := &feeds{db: db, headerLife: feedHeaderLife}
	relay := &relay{entities: entities, feeds: feeds, modes: &feedModes{db: db}}
	relay.publisher = newPublisher(relay)
	settler := &settler{entities: entities, relay: relay, fenceAfter: fenceAfter, timeout: settleTimeout}
	projections := projections{db, feeds}
	scanner := &scanner{entities: entities, settler: settler}
	mover := mover{entities, settler}
	journal := journal{entities, relay, settler}
	resolver := &resolver{commits: journal}
	db.awaitPrepared = resolver.await
	s := &Store{
		leases:       leases{db},
		runners:      runners{db},
		state:        state,
		journal:      journal,
		transactor:   transactor{journal, resolver},
		inbox:        &inbox{entities: entities, relay: relay},
		scanner:      scanner,
		reminders:    reminders{entities},
		deadLetters:  deadLetters{entities, settler},
		listing:      listing{entities, settler, relay},
		indexes:      indexes{entities, settler, new(cache[class, string])},
		projections:  projections,
		retention:    retention{hints, feeds, projections, scanner, new(cache[lane, int64])},
		ringLocks:    ringLocks{db, state, &renewals{db: db}},
		indexer:      indexer{entities, relay, state, mover},
		feedDeferrer: optional.NewFeedDeferrer(relay.publisher),
		db:           db,
		collector:    newCollector(mover),
	}
	s.describer = &startup.Database{Created: db.created, Clusters: s.clustersUnless}
	s.stopCollector = background(s.collector.run)
	return s
}

// Close closes the connections.
func (s *Store) Close() error {
	s.journal.relay.publisher.close()
	s.stopCollector()
	s.db.close()
	return nil
}

func badConfig(err error) error { return fmt.Errorf("%w: cassandra: %w", store.ErrBadArgument, err) }

// openDatabase connects, and prepares the keyspace.
func openDatabase(ctx context.Context, url string, set settings) (*database, error) {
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
	db.close = func() {
		stopGuard()
		stopProbes()
		session.Close()
	}
	return db, nil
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
	err := archive{partition{db: db}}.rows(eventPart, 0, `key = ''`).ExecContext(ctx)
	if e, ok := errors.AsType[*gocql.RequestErrUnavailable](err); ok {
		return fmt.Errorf("a quorum is %d replicas, and %d are up: start more servers, or lower the keyspace's replication factor: %w",
			e.Required, e.Alive, err)
	}
	return err
}

func unsupported(what string) error {
	return fmt.Errorf("%w: %w: the Cassandra store has no %s", store.ErrBadArgument, errors.ErrUnsupported, what)
}
