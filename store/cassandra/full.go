package cassandra

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
)

//go:embed full.cql
var fullSchema string

// Full is a [Store] that also has durable messages, reminders, listing, indexes, transactions, purging, projections and ring
// locks, and therefore tasks and workflows. It is safe for concurrent use.
type Full struct {
	*Store
	fullJournal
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
	collector     *collector
	stopCollector *func() // a pointer keeps Full comparable, as it was released
}

var _ interface {
	store.Store
	store.Splitter
	store.Inbox
	store.Confirmer
	store.BacklogCounter
	store.DeadLetterEraser
	store.ReminderRetrier
	store.Reminders
	store.Purger
	store.Indexer
	store.EntryReader
	store.Transactor
	store.Projections
} = (*Full)(nil)

// OpenFull is [Open] with every feature. It adds the tables and columns that those need, which does not
// disturb nodes that use Open. If such nodes have written to the keyspace, call [Full.Index].
func OpenFull(ctx context.Context, cfg Config) (*Full, error) {
	set, err := cfg.parse()
	if err != nil {
		return nil, badConfig(err)
	}
	s, err := open(ctx, cfg.URL, set)
	if err != nil {
		return nil, err
	}
	if err := extendSchema(ctx, s.db); err != nil {
		return nil, errors.Join(fmt.Errorf("cassandra: add the tables for all features: %w", err), s.Close())
	}
	f := newFull(s)
	s.db.awaitPrepared = f.resolver.await
	return f, nil
}

func newFull(s *Store) *Full {
	lanes := newLanes(s.db)
	hints := newHints(s.db, lanes)
	entities := &entities{db: s.db, journal: s.journal, hints: hints}
	feeds := &feeds{db: s.db, headerLife: feedHeaderLife}
	relay := &relay{entities: entities, feeds: feeds, modes: &feedModes{db: s.db}}
	relay.publisher = newPublisher(relay)
	settler := &settler{entities: entities, relay: relay, fenceAfter: fenceAfter, timeout: settleTimeout}
	projections := projections{s.db, feeds}
	scanner := &scanner{entities: entities, settler: settler}
	mover := mover{entities, settler}
	collector := newCollector(mover)
	journal := fullJournal{entities, relay, settler}
	return &Full{
		Store:         s,
		fullJournal:   journal,
		transactor:    transactor{journal, &resolver{commits: journal}},
		inbox:         &inbox{entities: entities, relay: relay},
		scanner:       scanner,
		reminders:     reminders{entities},
		deadLetters:   deadLetters{entities, settler},
		listing:       listing{entities, settler, relay},
		indexes:       indexes{entities, settler, new(cache[class, string])},
		projections:   projections,
		retention:     retention{hints, feeds, projections, scanner, new(cache[lane, int64])},
		ringLocks:     ringLocks{s.db, s.state, &renewals{db: s.db}},
		indexer:       indexer{entities, relay, s.state, mover},
		feedDeferrer:  optional.NewFeedDeferrer(relay.publisher),
		collector:     collector,
		stopCollector: new(background(collector.run)),
	}
}

// Close closes the connections.
func (f *Full) Close() error {
	f.fullJournal.relay.publisher.close()
	(*f.stopCollector)()
	return f.Store.Close()
}

// checkExtended sets db.extended if the last table of the schema exists.
func (db *database) checkExtended(ctx context.Context) error {
	var complete int
	err := db.session.Query(`SELECT count(*) FROM system_schema.tables WHERE keyspace_name = ? AND table_name = 'troupe_heads'`,
		db.keyspace).ScanContext(ctx, &complete)
	if complete > 0 {
		db.extended.Store(true)
	}
	return err
}

// extendSchema needs no permission to change anything once the tables exist.
func extendSchema(ctx context.Context, db *database) error {
	if db.extended.Load() {
		return nil
	}
	script := strings.ReplaceAll(fullSchema, "troupe_", db.prefix)
	for statement := range strings.SplitSeq(strings.TrimRight(script, ";\r\n"), ";") {
		if err := db.session.Query(statement).ExecContext(ctx); err != nil {
			return err
		}
	}
	db.extended.Store(true)
	return nil
}
