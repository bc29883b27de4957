package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// The key of an index row is indexPrefix and the index's name. The rows are in the outbox's part,
// like those of namePrefix. No header refers to them.
const (
	indexPrefix    = "index "
	indexPrefixEnd = "index!"
)

// An indexRow holds the entries that an entity has in one index.
type indexRow struct {
	index  string
	Unique bool       `json:"unique,omitzero"`
	Value  []byte     `json:"value,omitempty"`
	Keys   []indexKey `json:"keys"`
}

type indexKey struct {
	Key  []byte   `json:"key"`
	Hint hint.Ref `json:"hint"`
}

// find returns nil if the row does not have the key.
func (r indexRow) find(key string) *indexKey {
	at := slices.IndexFunc(r.Keys, func(k indexKey) bool { return string(k.Key) == key })
	if at < 0 {
		return nil
	}
	return &r.Keys[at]
}

func (r indexRow) owns(key string) bool { return r.Unique && r.find(key) != nil }

// indexClass returns the name of an index's recentClass or lastingClass.
func indexClass(prefix, typ, index string) string {
	return fmt.Sprintf("%s%d %s %s", prefix, len(typ), typ, index)
}

// indexRow returns a row without keys if the entity is not in the index.
func (p partition) indexRow(ctx context.Context, index string, level gocql.Consistency) (indexRow, error) {
	stored, _, err := cql.First(ctx, p.Rows(`part = 'outbox' AND key = ? AND seq = 0`, indexPrefix+index).Consistency(level))
	r := indexRow{index: index}
	if err == nil {
		err = cql.Decode(stored.Data, &r)
	}
	return r, err
}

// resolvedIndexRow is indexRow at QUORUM, after the end of any transaction that has prepared the entity.
func (p partition) resolvedIndexRow(ctx context.Context, index string) (indexRow, error) {
	r := indexRow{index: index}
	var h entityHeader
	var header, data []byte
	err := p.db.Session.Query(`SELECT header, data FROM `+p.db.Records+cql.InPartition+` AND part = 'outbox' AND key = ? AND seq = 0`,
		p.Args(indexPrefix+index)...).Consistency(p.db.Quorum).ScanContext(ctx, &header, &data)
	missing := errors.Is(err, gocql.ErrNotFound)
	if missing {
		_, err = p.ReadAt(ctx, p.db.Quorum, &h)
	} else {
		err = cmp.Or(cql.Unknown(err), cql.Decode(header, &h), cql.Decode(data, &r))
	}
	if err == nil && h.isPrepared() {
		err = p.db.awaitPrepared(ctx, p, h.prepared)
	}
	if err != nil || !missing && !h.isPrepared() {
		return r, err
	}
	return p.indexRow(ctx, index, p.db.Quorum)
}

// indexRows reads the rows of all indexes, serially. It passes at most one tombstone for each index.
func (p partition) indexRows(ctx context.Context) ([]indexRow, error) {
	return p.indexRowsAt(ctx, p.db.Serial)
}

func (p partition) indexRowsAt(ctx context.Context, level gocql.Consistency) (all []indexRow, err error) {
	var damaged error
	err = cql.Scan(ctx, p.Rows(`part = 'outbox' AND key > ? AND key < ?`, indexPrefix, indexPrefixEnd).Consistency(level), func(stored cql.Row) bool {
		r := indexRow{index: strings.TrimPrefix(stored.Key, indexPrefix)}
		damaged = cql.Decode(stored.Data, &r)
		all = append(all, r)
		return damaged == nil
	})
	return all, cmp.Or(err, damaged)
}

func (e *entity) entryHint(r indexRow, k indexKey) hint.Hint {
	h := e.hint(k.Hint, driver.Position{})
	h.IndexKey, h.Index, h.Unique = string(k.Key), r.index, r.Unique
	return h
}

func (e *entity) entryHints(rows []indexRow) (all []hint.Hint) {
	for _, r := range rows {
		for _, k := range r.Keys {
			all = append(all, e.entryHint(r, k))
		}
	}
	return all
}

// applyEntries applies the entries of a write to the stored rows.
func (t *mutation) applyEntries(stored []indexRow, entries []driver.IndexEntries) {
	for _, e := range entries {
		old := indexRow{index: e.Index}
		if at := slices.IndexFunc(stored, func(r indexRow) bool { return r.index == e.Index }); at >= 0 {
			old = stored[at]
		}
		switch {
		case len(old.Keys)+len(e.Keys) == 0:
		case e.ValueOnly:
			old.Value = e.Value
			t.indexed = append(t.indexed, old)
		default:
			t.replaceEntries(old, e)
		}
	}
}

// replaceEntries keeps the hints and claims of the keys that stay.
func (t *mutation) replaceEntries(old indexRow, e driver.IndexEntries) {
	next := indexRow{index: old.index, Unique: e.Unique, Value: e.Value}
	for _, key := range e.Keys {
		if kept := old.find(key); kept != nil && old.Unique == e.Unique {
			next.Keys = append(next.Keys, *kept)
			continue
		}
		added := indexKey{[]byte(key), t.newRef(indexClass(hint.RecentClass, t.Ring.Type, e.Index))}
		next.Keys = append(next.Keys, added)
		t.hints = append(t.hints, t.entryHint(next, added))
		if e.Unique {
			t.claims = append(t.claims, driver.UniqueKey{Index: e.Index, Key: key})
		}
	}
	for _, k := range old.Keys {
		if next.find(string(k.Key)) == nil || old.Unique != e.Unique {
			h := t.entryHint(old, k)
			h.Forward = hint.SpanOf(e.Keys)
			t.unindexed = append(t.unindexed, h)
		}
	}
	t.indexed = append(t.indexed, next)
}

// moveEntries replaces those of some hints that a row refers to.
func (t *mutation) moveEntries(r indexRow, group []hint.Hint) {
	for _, h := range group {
		if k := r.find(h.IndexKey); k != nil && k.Hint == h.Ref {
			k.Hint = t.newRef(indexClass(hint.LastingClass, t.Ring.Type, r.index))
			t.owner, t.hints = true, append(t.hints, t.entryHint(r, *k))
		}
	}
	t.indexed = append(t.indexed, r)
}

func (t *mutation) buildEntries() {
	for _, r := range t.indexed {
		key := indexPrefix + r.index
		if len(r.Keys) == 0 {
			t.changes = append(t.changes, t.Remove(`part = 'outbox' AND key = ? AND seq = 0`, key))
		} else {
			t.changes = append(t.changes, t.Insert(outboxPart, cql.Row{Record: driver.Record{Data: cql.Encode(r)}, Key: key}))
		}
	}
}

// changedEntries returns the hints of the entries that t adds or removes.
func (t *mutation) changedEntries() []hint.Hint {
	return slices.DeleteFunc(slices.Concat(t.hints, t.unindexed), func(h hint.Hint) bool { return h.Index == "" })
}

// A foundEntry is a hint that its entity has confirmed.
type foundEntry struct {
	driver.IndexRow
	unique bool
	ref    hint.Ref // changes when the entity gives up the key and takes it again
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
