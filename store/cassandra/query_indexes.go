package cassandra

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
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
	dropped  *cql.Cache[hint.Class, string] // the entry after which a drop continues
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
func (x indexes) indexLanes(ctx context.Context, r driver.TypeID, index string) ([]hint.Source, error) {
	recent, err := x.entities.hints.Lanes.List(ctx, r.Cluster, indexClass(hint.RecentClass, r.Type, index))
	if err != nil {
		return nil, err
	}
	lasting, err := x.entities.hints.Lanes.List(ctx, r.Cluster, indexClass(hint.LastingClass, r.Type, index))
	return append(recent, lasting...), err
}

func entryRange(q driver.IndexRange) (hint.Range, hint.Order) {
	const between = `due = 0 AND id = 0 AND entity > ? AND entity < ?`
	bound := func(key, entity string) string { // the server limits its length
		return hint.JoinEntry(key[:min(len(key), driver.MaxIndexKey+1)], entity)
	}
	if !q.Reverse {
		return hint.Where(between, bound(q.From, q.After), bound(q.To, "")), hint.Compare
	}
	descending := func(a, b hint.Hint) int { return hint.Compare(b, a) }
	return hint.Where(between+` ORDER BY due DESC, id DESC, entity DESC`, bound(q.From, ""), bound(q.To, q.After)), descending
}

// KeyOwners implements [driver.Indexer].
func (x indexes) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	return cql.MapAll(keys, func(k driver.UniqueKey) (string, error) {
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
	id := hint.Class{Cluster: r.Cluster, Name: indexClass(hint.RecentClass, r.Type, index)}
	after, last := x.dropped.Get(id), ""
	selected := hint.Where(`due = 0 AND id = 0 AND entity > ?`, after)
	err = x.entities.hints.ScanLanes(ctx, lanes, selected, min(limit, dropPage), func(found []hint.Hint) (bool, error) {
		last = found[len(found)-1].Column()
		return false, cql.ForAll(byTarget(found), func(group []hint.Hint) error { return x.dropEntries(ctx, group) })
	})
	if err != nil {
		return false, err
	}
	x.dropped.Put(id, last)
	return after == "" && last == "", nil
}

// dropEntries removes the entity of some hints from their index. That also fences the commits of those hints.
func (x indexes) dropEntries(ctx context.Context, group []hint.Hint) error {
	return x.entities.change(ctx, x.entities.partition(group[0].Ring(), group[0].EntityKey), func(t *mutation) error {
		r, err := t.indexRow(ctx, group[0].Index, t.db.Serial)
		t.fence()
		t.replaceEntries(r, driver.IndexEntries{})
		for _, h := range group {
			if k := r.find(h.IndexKey); k == nil || k.Hint != h.Ref {
				h.Forward = nil
				t.unindexed = append(t.unindexed, h)
			}
		}
		return err
	})
}

// EntriesOf implements [driver.Indexer].
func (x indexes) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	return cql.MapAll(entities, func(id string) (all []driver.IndexEntries, err error) {
		p := x.entities.partition(r, id)
		rows, err := p.indexRowsAt(ctx, p.DB.Quorum)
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
