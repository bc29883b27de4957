package store

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store/driver"
)

type indexID struct {
	ring driver.TypeID
	name string
}

// memoryIndexes are the indexes of a Memory, whose lock guards them.
type memoryIndexes map[indexID]*memoryIndex

type memoryIndex struct {
	rows     sortedKeys // see rowName
	byEntity map[string]driver.IndexEntries
	owners   map[string]string // of the unique keys
}

// rowName joins a key and an entity so that names sort by the key first.
func rowName(key, entity string) string {
	return strings.ReplaceAll(key, "\x00", "\x00\xff") + "\x00\x00" + entity
}

func splitRowName(name string) (key, entity string) {
	key, entity, _ = strings.Cut(name, "\x00\x00")
	return strings.ReplaceAll(key, "\x00\xff", "\x00"), entity
}

func (all memoryIndexes) get(r driver.TypeID, name string) *memoryIndex {
	id := indexID{r, name}
	if all[id] == nil {
		all[id] = &memoryIndex{byEntity: map[string]driver.IndexEntries{}, owners: map[string]string{}}
	}
	return all[id]
}

// taken reports whether a unique key of w has an owner whose rows the batch does not replace.
func (all memoryIndexes) taken(w driver.Write, batch []driver.Write) bool {
	return slices.ContainsFunc(w.UniqueKeys(), func(k driver.UniqueKey) bool {
		owner := all.get(w.TypeID(), k.Index).owners[k.Key]
		replaces := func(e driver.IndexEntries) bool { return e.Index == k.Index && !e.ValueOnly }
		return owner != "" && !slices.ContainsFunc(batch, func(other driver.Write) bool {
			return other.Entity == owner && other.TypeID() == w.TypeID() && slices.ContainsFunc(other.Entries, replaces)
		})
	})
}

func (all memoryIndexes) apply(r driver.TypeID, w driver.Write) {
	for _, e := range w.Entries {
		all.get(r, e.Index).replace(w.Entity, e)
	}
}

func (x *memoryIndex) replace(entity string, e driver.IndexEntries) {
	old := x.byEntity[entity]
	e.Keys, e.Value = slices.Clone(e.Keys), slices.Clone(e.Value)
	if e.ValueOnly {
		e.Keys, e.Unique = old.Keys, old.Unique
	}
	delete(x.byEntity, entity)
	for _, key := range old.Keys {
		x.rows.remove(rowName(key, entity))
		if x.owners[key] == entity {
			delete(x.owners, key)
		}
	}
	for _, key := range e.Keys {
		x.byEntity[entity] = e
		x.rows.add(rowName(key, entity))
		if e.Unique {
			x.owners[key] = entity
		}
	}
}

func (x *memoryIndex) page(q driver.IndexRange) (page []driver.IndexRow) {
	names := x.rows.after(rowName(q.From, q.After))
	if q.Reverse {
		names = x.rows.before(rowName(q.To, q.After))
	}
	for name := range names {
		key, entity := splitRowName(name)
		beyond := q.Reverse && key < q.From || !q.Reverse && key >= q.To
		if beyond || len(page) == q.Limit {
			break
		}
		page = append(page, driver.IndexRow{Key: key, Entity: entity, Value: slices.Clone(x.byEntity[entity].Value)})
	}
	return page
}

// IndexRows implements [driver.Indexer].
func (m *Memory) IndexRows(ctx context.Context, r driver.TypeID, q driver.IndexRange) ([]driver.IndexRow, error) {
	if err := cmp.Or(q.Check(r), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if k := q.With; k != nil {
		k.Entry = new(cloneEntry(m.shard(k.Shard).entry(k.Key)))
	}
	return m.journal.indexes.get(r, q.Index).page(q), nil
}

// KeyOwners implements [driver.Indexer].
func (m *Memory) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	owners := make([]string, len(keys))
	for i, k := range keys {
		owners[i] = m.journal.indexes.get(r, k.Index).owners[k.Key]
	}
	return owners, ended(ctx)
}

// DropIndex implements [driver.Indexer]. It deletes all rows at once.
func (m *Memory) DropIndex(ctx context.Context, r driver.TypeID, index string, limit int) (done bool, err error) {
	err = cmp.Or(driver.IndexRange{Index: index, Limit: limit}.Check(r), ended(ctx))
	if err != nil {
		return false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.journal.indexes, indexID{r, index})
	return true, nil
}

// EntriesOf implements [driver.Indexer].
func (m *Memory) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make([][]driver.IndexEntries, len(entities))
	for i, entity := range entities {
		for id, x := range m.journal.indexes {
			if e, has := x.byEntity[entity]; has && id.ring == r {
				all[i] = append(all[i], driver.IndexEntries{Index: e.Index, Keys: slices.Clone(e.Keys), Value: slices.Clone(e.Value), Unique: e.Unique})
			}
		}
		sorting.Func(all[i], func(a, b driver.IndexEntries) int { return cmp.Compare(a.Index, b.Index) })
	}
	return all, ended(ctx)
}
