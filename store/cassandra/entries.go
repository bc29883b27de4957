package cassandra

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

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
	Key  []byte  `json:"key"`
	Hint hintRef `json:"hint"`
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

func isIndexClass(name string) bool {
	return strings.HasPrefix(name, recentClass) || strings.HasPrefix(name, lastingClass)
}

// joinEntry returns text that sorts by the bytes of the key, and then by the entity.
func joinEntry(key, entity string) string { return hex.EncodeToString([]byte(key)) + " " + entity }

func splitEntry(text string) (key, entity string, err error) {
	digits, entity, _ := strings.Cut(text, " ")
	decoded, err := hex.DecodeString(digits)
	return string(decoded), entity, unknown(err)
}

// indexRow returns a row without keys if the entity is not in the index.
func (p partition) indexRow(ctx context.Context, index string, level gocql.Consistency) (indexRow, error) {
	stored, _, err := first(ctx, p.rows(`part = 'outbox' AND key = ? AND seq = 0`, indexPrefix+index).Consistency(level))
	r := indexRow{index: index}
	if err == nil {
		err = decode(stored.Data, &r)
	}
	return r, err
}

// resolvedIndexRow is indexRow at QUORUM, after the end of any transaction that has prepared the entity.
func (p partition) resolvedIndexRow(ctx context.Context, index string) (indexRow, error) {
	r := indexRow{index: index}
	var h entityHeader
	var header, data []byte
	err := p.db.session.Query(`SELECT header, data FROM `+p.db.records+inPartition+` AND part = 'outbox' AND key = ? AND seq = 0`,
		p.args(indexPrefix+index)...).Consistency(p.db.quorum).ScanContext(ctx, &header, &data)
	missing := errors.Is(err, gocql.ErrNotFound)
	if missing {
		_, err = p.readAt(ctx, p.db.quorum, &h)
	} else {
		err = cmp.Or(unknown(err), decode(header, &h), decode(data, &r))
	}
	if err == nil && h.isPrepared() {
		err = p.db.awaitPrepared(ctx, p, h.prepared)
	}
	if err != nil || !missing && !h.isPrepared() {
		return r, err
	}
	return p.indexRow(ctx, index, p.db.quorum)
}

// indexRows reads the rows of all indexes, serially. It passes at most one tombstone for each index.
func (p partition) indexRows(ctx context.Context) ([]indexRow, error) {
	return p.indexRowsAt(ctx, p.db.serial)
}

func (p partition) indexRowsAt(ctx context.Context, level gocql.Consistency) (all []indexRow, err error) {
	var damaged error
	err = scan(ctx, p.rows(`part = 'outbox' AND key > ? AND key < ?`, indexPrefix, indexPrefixEnd).Consistency(level), func(stored row) bool {
		r := indexRow{index: strings.TrimPrefix(stored.key, indexPrefix)}
		damaged = decode(stored.Data, &r)
		all = append(all, r)
		return damaged == nil
	})
	return all, cmp.Or(err, damaged)
}

func (e *entity) entryHint(r indexRow, k indexKey) hint {
	h := e.hint(k.Hint, driver.Position{})
	h.indexKey, h.Index, h.Unique = string(k.Key), r.index, r.Unique
	return h
}

func (e *entity) entryHints(rows []indexRow) (all []hint) {
	for _, r := range rows {
		for _, k := range r.Keys {
			all = append(all, e.entryHint(r, k))
		}
	}
	return all
}

// applyEntries applies the entries of a write to the stored rows.
func (t *txn) applyEntries(stored []indexRow, entries []driver.IndexEntries) {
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
func (t *txn) replaceEntries(old indexRow, e driver.IndexEntries) {
	next := indexRow{index: old.index, Unique: e.Unique, Value: e.Value}
	for _, key := range e.Keys {
		if kept := old.find(key); kept != nil && old.Unique == e.Unique {
			next.Keys = append(next.Keys, *kept)
			continue
		}
		added := indexKey{[]byte(key), t.newRef(indexClass(recentClass, t.ring.Type, e.Index))}
		next.Keys = append(next.Keys, added)
		t.hints = append(t.hints, t.entryHint(next, added))
		if e.Unique {
			t.claims = append(t.claims, driver.UniqueKey{Index: e.Index, Key: key})
		}
	}
	for _, k := range old.Keys {
		if next.find(string(k.Key)) == nil || old.Unique != e.Unique {
			h := t.entryHint(old, k)
			h.Forward = spanOf(e.Keys)
			t.unindexed = append(t.unindexed, h)
		}
	}
	t.indexed = append(t.indexed, next)
}

// moveEntries replaces those of some hints that a row refers to.
func (t *txn) moveEntries(r indexRow, group []hint) {
	for _, h := range group {
		if k := r.find(h.indexKey); k != nil && k.Hint == h.hintRef {
			k.Hint = t.newRef(indexClass(lastingClass, t.ring.Type, r.index))
			t.owner, t.hints = true, append(t.hints, t.entryHint(r, *k))
		}
	}
	t.indexed = append(t.indexed, r)
}

func (t *txn) buildEntries() {
	for _, r := range t.indexed {
		key := indexPrefix + r.index
		if len(r.Keys) == 0 {
			t.changes = append(t.changes, t.remove(`part = 'outbox' AND key = ? AND seq = 0`, key))
		} else {
			t.changes = append(t.changes, t.insert(outboxPart, row{Record: driver.Record{Data: encode(r)}, key: key}))
		}
	}
}

// changedEntries returns the hints of the entries that t adds or removes.
func (t *txn) changedEntries() []hint {
	return slices.DeleteFunc(slices.Concat(t.hints, t.unindexed), func(h hint) bool { return h.Index == "" })
}
