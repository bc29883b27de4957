package sqlite

import (
	"context"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/indexrows"
)

const (
	entriesByEntity = ` journal_index_entries INDEXED BY journal_index_entries_entity`
	entriesOfIndex  = ` FROM journal_index_entries INDEXED BY journal_index_entries_order WHERE cluster = ?1 AND type = ?2 AND name = ?3`
)

// applyEntries deletes the old rows of all writes, and then inserts the new ones.
func applyEntries(q *session, writes []driver.Write) driver.Refusals {
	for i := range writes {
		r := writes[i].TypeID()
		for _, e := range writes[i].Entries {
			args := []any{r.Cluster, r.Type, writes[i].Entity, e.Index}
			if e.ValueOnly {
				q.exec(`UPDATE`+entriesByEntity+` SET value = coalesce(?5, x'')`+ofEntity+` AND name = ?4`, append(args, e.Value)...)
			} else {
				q.exec(`DELETE FROM`+entriesByEntity+ofEntity+` AND name = ?4`, args...)
			}
		}
	}
	refused := driver.Refusals{}
	for i := range writes {
		r := writes[i].TypeID()
		for _, e := range writes[i].Entries {
			for _, key := range e.Keys {
				inserted := q.exec(`INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
					VALUES (?, ?, ?, ?, ?, ?, coalesce(?, x'')) ON CONFLICT DO NOTHING`,
					r.Cluster, r.Type, writes[i].Entity, e.Index, []byte(key), e.Unique, e.Value)
				if inserted == 0 {
					refused[i] = store.ErrKeyTaken
				}
			}
		}
	}
	return refused
}

// IndexRows implements [driver.Indexer].
func (s *Store) IndexRows(ctx context.Context, r driver.TypeID, in driver.IndexRange) (page []driver.IndexRow, err error) {
	if err := in.Check(r); err != nil {
		return nil, err
	}
	err = s.session(ctx, "read an index of", r, true, func(q *session) { page = indexRows(q, r, in) })
	return page, err
}

func indexRows(q *session, r driver.TypeID, in driver.IndexRange) []driver.IndexRow {
	selected := ` AND (key, entity) > (?4, ?6) AND key < ?5 ORDER BY key, entity`
	if in.Reverse {
		selected = ` AND (key, entity) < (?5, ?6) AND key >= ?4 ORDER BY key DESC, entity DESC`
	}
	args := []any{r.Cluster, r.Type, in.Index, []byte(in.From), []byte(in.To), in.After, in.Limit}
	var row driver.IndexRow
	return collect(q, `SELECT key, entity, value`+entriesOfIndex+selected+` LIMIT ?7`, args, &row, &row.Key, &row.Entity, &row.Value)
}

// KeyOwners implements [driver.Indexer].
func (s *Store) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	owners := make([]string, len(keys))
	return owners, s.session(ctx, "read unique keys of", r, true, func(q *session) {
		for i, k := range keys {
			q.query(`SELECT entity`+entriesOfIndex+` AND key = ?4 AND is_unique`, []any{r.Cluster, r.Type, k.Index, []byte(k.Key)}, []any{&owners[i]}, nil)
		}
	})
}

// DropIndex implements [driver.Indexer].
func (s *Store) DropIndex(ctx context.Context, r driver.TypeID, index string, limit int) (done bool, err error) {
	err = driver.IndexRange{Index: index, Limit: limit}.Check(r)
	if err != nil {
		return false, err
	}
	var deleted int64
	err = s.session(ctx, "drop an index of", r, false, func(q *session) {
		deleted = q.exec(`DELETE FROM journal_index_entries WHERE rowid IN (SELECT rowid`+entriesOfIndex+` LIMIT ?4)`, r.Cluster, r.Type, index, limit)
	})
	return err == nil && deleted < int64(limit), err
}

// EntriesOf implements [driver.Indexer].
func (s *Store) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	all := make([][]driver.IndexEntries, len(entities))
	return all, s.session(ctx, "read index entries of", r, true, func(q *session) {
		var e driver.IndexEntries
		var key string
		for i, entity := range entities {
			q.query(`SELECT name, key, is_unique, value FROM`+entriesByEntity+ofEntity+` ORDER BY name, key`,
				[]any{r.Cluster, r.Type, entity}, []any{&e.Index, &key, &e.Unique, &e.Value}, func() bool {
					all[i] = indexrows.Add(all[i], e, key)
					return true
				})
		}
	})
}
