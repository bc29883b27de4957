package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	indexPage  = 32 // partitions at a time, which leaves room for traffic
	indexTries = 8
)

// An indexer rebuilds hints and feeds from the partitions of entities.
type indexer struct {
	entities *entities
	relay    *relay
	modes    *feedModes
	state    *coordination.State
	mover    mover
}

// Index passes over the keyspace and returns the number of entities. It adds those that are missing to the
// list of their type, publishes their events for projections, and replaces the index entries that are missing.
// "troupe migrate" calls it. Run it after a restore. It is idempotent and can run beside traffic.
//
// If nodes have used feeds=TYPE:0 and this store's URL does not, Index also publishes the stored events of that type,
// after which it can have projections.
func (x indexer) Index(ctx context.Context) (entities int, err error) {
	var shardCounts cql.Cache[driver.TypeID, int]
	var registered cql.Cache[hint.Class, bool]
	restoring, err := x.modes.beginRestore(ctx)
	if err != nil {
		return 0, fmt.Errorf("turn the feeds on: %w", err)
	}
	for all := newTableScan(x.entities.db); !all.ended; {
		var page []partition
		err := retry(ctx, func() (err error) {
			page, err = all.next(ctx)
			return err
		})
		if err != nil {
			return entities, fmt.Errorf("list the partitions: %w", err)
		}
		err = cql.ForAll(page, func(p partition) error {
			if err := retry(ctx, func() error { return x.index(ctx, p, restoring, &shardCounts, &registered) }); err != nil {
				return fmt.Errorf("index %s %v %.80q: %w", p.Kind, p.Ring, p.ID, err)
			}
			return nil
		})
		if err != nil {
			return entities, err
		}
		entities += len(page)
	}
	if err := retry(ctx, func() error { return x.modes.endRestore(ctx, restoring) }); err != nil {
		return entities, err
	}
	return entities, retry(ctx, func() error { return x.entities.db.setConverting(ctx, false) })
}

func (x indexer) index(ctx context.Context, p partition, restoring restorations, shardCounts *cql.Cache[driver.TypeID, int], registered *cql.Cache[hint.Class, bool]) error {
	shard, err := x.shardOf(ctx, p, shardCounts)
	if err != nil {
		return err
	}
	if _, ok := restoring[p.Ring]; ok { // see beginRestore
		err := x.entities.change(ctx, p, func(t *mutation) error {
			t.fence()
			return nil
		})
		if err != nil {
			return err
		}
	}
	first, err := x.entities.read(ctx, p, p.db.Serial)
	if err != nil {
		return err
	}
	var e entity
	err = x.entities.change(ctx, p, func(t *mutation) error {
		e = t.old
		if !committedSince(&first, &e) || e.conflicts < indexTries {
			t.list()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := x.restoreHints(ctx, &e, registered); err != nil {
		return err
	}
	e, err = x.entities.readWithoutOrphans(ctx, p)
	if err != nil {
		return err
	}
	feedsOff, err := x.modes.isOff(ctx, p.Ring)
	if err != nil {
		return err
	}
	if feedsOff && !e.feedKeepsPruned() {
		return x.relay.finish(ctx, &e)
	}
	e, err = x.relay.catchUpWhile(ctx, e, shard, func(e *entity) bool { return shouldPublish(&first, e) })
	x.entities.endReservation(ctx, e)
	return err
}

// committedSince reports whether Index may leave an entity. A commit has done the same work.
func committedSince(first, e *entity) bool { return e.header.Commits != first.header.Commits }

// shouldPublish does not follow a busy entity beyond the events that it had at first.
func shouldPublish(first, e *entity) bool {
	if !committedSince(first, e) {
		return e.feedLags()
	}
	return e.feedLags() && e.conflicts < indexTries && e.mail.Published < first.header.Last
}

// shardOf applies the default shard function to the count that package shard has recorded. Any feed would be
// correct, but this one is the least likely to get appends from several nodes.
func (x indexer) shardOf(ctx context.Context, p partition, counts *cql.Cache[driver.TypeID, int]) (string, error) {
	shards := counts.Get(p.Ring)
	if shards == 0 {
		layout, err := x.state.Get(ctx, p.Ring.Shard("declaration"), "declaration")
		if err != nil || !layout.Exists() {
			return "singleton", err
		}
		_, err = fmt.Sscanf(string(layout.Value), "%d shards", &shards)
		if err != nil || shards < 1 {
			return "", fmt.Errorf("unreadable shard count %.80q", layout.Value)
		}
		counts.Put(p.Ring, shards)
	}
	id := p.ID
	if unquoted, err := strconv.Unquote(id); err == nil && id[0] == '"' {
		id = unquoted
	}
	return strconv.Itoa(placement.JavaHash(id, shards)), nil
}

// restoreHints replaces those hints of an entity that a scan would not find.
func (x indexer) restoreHints(ctx context.Context, e *entity, registered *cql.Cache[hint.Class, bool]) error {
	indexed, err := e.indexRows(ctx)
	if err != nil {
		return err
	}
	all := e.entryHints(indexed)
	if err := x.restoreClaims(ctx, e, all); err != nil {
		return err
	}
	if e.mail.Listed != (hint.Ref{}) {
		all = append(all, e.hint(e.mail.Listed, driver.Position{}))
	}
	for kind := range queueKinds {
		err := x.entities.readMessages(ctx, e, kind, func(m messageRow) bool {
			all = append(all, e.messageHint(m))
			return true
		})
		if err != nil {
			return err
		}
	}
	lost, err := cql.FilterAll(all, func(h hint.Hint) (bool, error) {
		found, err := x.findable(ctx, h, registered)
		return !found, err
	})
	if err != nil {
		return err
	}
	for _, group := range byTarget(lost) {
		for some := range slices.Chunk(group, movePage) {
			if err := x.mover.move(ctx, some); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreClaims claims the unique keys among an entity's entries. If an inconsistent backup has given a key to two
// entities, the first keeps the claim.
func (x indexer) restoreClaims(ctx context.Context, e *entity, entries []hint.Hint) error {
	keys := uniqueKeys{x.entities, e.Ring}
	for _, h := range entries {
		if !h.Unique {
			continue
		}
		c, err := keys.read(ctx, uniqueKeyOf(h), e.db.Quorum)
		if err == nil && !slices.Contains(c.candidates(), e.ID) {
			err = keys.claim(ctx, e, c)
		}
		if err != nil && !errors.Is(err, store.ErrKeyTaken) {
			return err
		}
	}
	return nil
}

// findable also lists the lanes of the hint's class in troupe_lanes again, once.
func (x indexer) findable(ctx context.Context, h hint.Hint, registered *cql.Cache[hint.Class, bool]) (bool, error) {
	lanes := x.entities.hints.Lanes
	v, err := lanes.Recent(ctx, h.InLane().Class, time.Now())
	if err != nil {
		return false, err
	}
	var numbers []int
	read := false
	for _, s := range v.Readable() {
		numbers = append(numbers, s.Number)
		read = read || s.Number == h.Lane && h.Due >= s.Floor
	}
	if !registered.Get(v.Class) {
		if err := lanes.Register(ctx, v.Class, numbers); err != nil {
			return false, err
		}
		registered.Put(v.Class, true)
	}
	stamp, err := x.entities.hints.Stamp(ctx, h.Key)
	return read && stamp != 0, err
}

// A conversionHeader is stored before the missing tables are added, so that an interrupted conversion is noticed.
type conversionHeader struct {
	Unfinished bool `json:"unfinished,omitzero"`
}

func (db *database) conversion() partition { return db.partition("conversion", driver.TypeID{}, "") }

func (db *database) setConverting(ctx context.Context, unfinished bool) error {
	_, err := cql.Update(ctx, db.conversion().Partition, func(h *conversionHeader) ([]cql.Statement, error) {
		if h.Unfinished == unfinished {
			return nil, cql.ErrUnchanged
		}
		h.Unfinished = unfinished
		return nil, nil
	})
	return err
}
