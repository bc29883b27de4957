package cassandra

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	indexReadTimeout = 30 * time.Second // less than a retired lane keeps its hints
	dropPage         = 128              // each entity takes a transaction
)

// indexes reads and drops the indexes of entity types.
type indexes struct {
	entities *entities
	settler  *settler
	dropped  *cache[class, string] // the entry after which a drop continues
}

// A foundEntry is a hint that its entity has confirmed.
type foundEntry struct {
	driver.IndexRow
	unique bool
	ref    hintRef // changes when the entity gives up the key and takes it again
}

// entry returns the zero value if an entity's row does not have the key.
func (r indexRow) entry(entity, key string) foundEntry {
	k := r.find(key)
	if k == nil {
		return foundEntry{}
	}
	return foundEntry{driver.IndexRow{Key: key, Entity: entity, Value: r.Value}, r.Unique, k.Hint}
}

func (r indexRow) entries(entity string) (all []foundEntry) {
	for _, k := range r.Keys {
		all = append(all, foundEntry{driver.IndexRow{Key: string(k.Key), Entity: entity, Value: r.Value}, r.Unique, k.Hint})
	}
	return all
}

// IndexRows implements [driver.Indexer]. It reads each entity of the page.
func (x indexes) IndexRows(ctx context.Context, r driver.TypeID, q driver.IndexRange) (page []driver.IndexRow, err error) {
	if err := q.Check(r); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, indexReadTimeout)
	defer cancel()
	reader := pageReader{indexes: x, ring: r, query: q, read: map[string]bool{}}
	found, err := reader.page(ctx)
	for _, e := range found {
		e.Value = slices.Clone(e.Value) // the entries of an entity share it
		page = append(page, e.IndexRow)
	}
	return page, err
}

// indexLanes lists the classes in the order in which hints move, so that it misses none.
func (x indexes) indexLanes(ctx context.Context, r driver.TypeID, index string) ([]laneSource, error) {
	recent, err := x.entities.hints.lanes.list(ctx, r.Cluster, indexClass(recentClass, r.Type, index))
	if err != nil {
		return nil, err
	}
	lasting, err := x.entities.hints.lanes.list(ctx, r.Cluster, indexClass(lastingClass, r.Type, index))
	return append(recent, lasting...), err
}

func entryRange(q driver.IndexRange) (hintRange, hintOrder) {
	const between = `due = 0 AND id = 0 AND entity > ? AND entity < ?`
	bound := func(key, entity string) string { // the server limits its length
		return joinEntry(key[:min(len(key), driver.MaxIndexKey+1)], entity)
	}
	if !q.Reverse {
		return where(between, bound(q.From, q.After), bound(q.To, "")), compareHints
	}
	descending := func(a, b hint) int { return compareHints(b, a) }
	return where(between+` ORDER BY due DESC, id DESC, entity DESC`, bound(q.From, ""), bound(q.To, q.After)), descending
}

// confirmEntries returns all entries of the entities that some hints of one index point to, and settles the false hints.
func (s *settler) confirmEntries(ctx context.Context, page []hint) ([]foundEntry, error) {
	found, err := mapAll(byTarget(page), func(group []hint) ([]foundEntry, error) {
		p := s.entities.partition(group[0].ring(), group[0].key)
		r, err := p.resolvedIndexRow(ctx, group[0].Index)
		if err != nil {
			return nil, err
		}
		var doubtful []hint
		for _, h := range group {
			k := r.find(h.indexKey)
			needless := k == nil || k.Hint.supersedes(h.hintRef)
			if needless && h.Forward == nil && s.age(h, time.Now()) >= doubtAfter {
				doubtful = append(doubtful, h)
			}
		}
		s.trySettle(ctx, doubtful)
		return r.entries(p.id), nil
	})
	return slices.Concat(found...), err
}

// trySettle leaves a hint to the next reader after an error.
func (s *settler) trySettle(ctx context.Context, all []hint) {
	for _, group := range byTarget(all) {
		ctx, cancel := context.WithTimeout(ctx, s.timeout)
		_, _ = s.settle(ctx, group)
		cancel()
	}
}

// KeyOwners implements [driver.Indexer].
func (x indexes) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	return mapAll(keys, func(k driver.UniqueKey) (string, error) {
		e, err := uniqueKeys{x.entities, r}.owner(ctx, k)
		return e.Entity, err
	})
}

// DropIndex implements [driver.Indexer]. A call continues after the tombstones of the one before. The drop is done
// when a scan from the start finds nothing.
func (x indexes) DropIndex(ctx context.Context, r driver.TypeID, index string, limit int) (done bool, err error) {
	if err := (driver.IndexRange{Index: index, Limit: limit}).Check(r); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, indexReadTimeout)
	defer cancel()
	lanes, err := x.indexLanes(ctx, r, index)
	if err != nil {
		return false, err
	}
	id := class{r.Cluster, indexClass(recentClass, r.Type, index)}
	after, last := x.dropped.get(id), ""
	selected := where(`due = 0 AND id = 0 AND entity > ?`, after)
	err = x.entities.hints.scanLanes(ctx, lanes, selected, min(limit, dropPage), func(found []hint) (bool, error) {
		last = found[len(found)-1].column()
		return false, forAll(byTarget(found), func(group []hint) error { return x.dropEntries(ctx, group) })
	})
	if err != nil {
		return false, err
	}
	x.dropped.put(id, last)
	return after == "" && last == "", nil
}

// dropEntries removes the entity of some hints from their index. That also fences the commits of those hints.
func (x indexes) dropEntries(ctx context.Context, group []hint) error {
	return x.entities.change(ctx, x.entities.partition(group[0].ring(), group[0].key), func(t *txn) error {
		r, err := t.indexRow(ctx, group[0].Index, t.db.serial)
		t.fence()
		t.replaceEntries(r, driver.IndexEntries{})
		for _, h := range group {
			if k := r.find(h.indexKey); k == nil || k.Hint != h.hintRef {
				h.Forward = nil
				t.unindexed = append(t.unindexed, h)
			}
		}
		return err
	})
}

// EntriesOf implements [driver.Indexer].
func (x indexes) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	return mapAll(entities, func(id string) (all []driver.IndexEntries, err error) {
		rows, err := x.entities.partition(r, id).indexRowsAt(ctx, x.entities.db.quorum)
		for _, row := range rows {
			e := driver.IndexEntries{Index: row.index, Unique: row.Unique, Value: row.Value}
			for _, k := range row.Keys {
				e.Keys = append(e.Keys, string(k.Key))
			}
			all = append(all, e)
		}
		return all, err
	})
}
