package cassandra

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A Store implements [store.Store]. It is safe for concurrent use.
type Store struct {
	//lint:ignore U1000 batch.IsPerEntity finds its method
	perEntity
	coordinator
	describer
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
	indexer
	feedDeferrer
	db            *database
	collector     *collector
	stopCollector func()
}

// A coordinator has the parts of the store on which nodes agree who does what.
type coordinator struct {
	leases
	runners
	*state
	ringLocks
}

// These aliases keep the embedded fields out of the API.
type (
	perEntity = batch.PerEntity
	leases    = coordination.Leases
	runners   = coordination.Runners
	state     = coordination.State
	ringLocks = coordination.RingLocks
)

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
	state := coordination.NewState(db.DB)
	hints := hint.NewTable(db.DB, hint.NewLanes(db.DB))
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
		coordinator:  coordinator{coordination.NewLeases(db.DB), coordination.NewRunners(db.DB), state, coordination.NewRingLocks(db.DB, state)},
		journal:      journal,
		transactor:   transactor{journal, resolver},
		inbox:        &inbox{entities: entities, relay: relay},
		scanner:      scanner,
		reminders:    reminders{entities},
		deadLetters:  deadLetters{entities, settler},
		listing:      listing{entities, settler, relay, relay.modes},
		indexes:      indexes{entities, settler, new(cql.Cache[hint.Class, string])},
		projections:  projections,
		retention:    retention{hints, feeds, projections, scanner, new(cql.Cache[hint.Lane, int64])},
		indexer:      indexer{entities, relay, relay.modes, state, mover},
		feedDeferrer: optional.NewFeedDeferrer(relay.publisher),
		db:           db,
		collector:    newCollector(mover),
	}
	s.describer = &startup.Database{Created: db.created, Clusters: s.clustersUnless}
	s.stopCollector = cql.Background(s.collector.run)
	return s
}

// Close closes the connections.
func (s *Store) Close() error {
	s.journal.relay.publisher.close()
	s.stopCollector()
	s.db.close()
	return nil
}
