package index

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/store"
)

// FirstPage is a first page for a reader that may stop early. Later pages are larger.
const FirstPage = 64

// ErrIncomplete is entity.ErrIncomplete.
const ErrIncomplete = actor.Error("entity: the index is incomplete")

// A Reader answers the queries of one index on one node.
type Reader struct {
	*Definition
	db      store.Indexer
	ring    store.Ring
	builder *builder
	Cursors *Cursors
}

// An Entry is an entity.IndexEntry.
type Entry struct {
	ID, Cursor string
	Value      any   // a pointer
	Err        error // why the value cannot be decoded
	key        string
}

// Key returns the parts of the entry's key.
func (e Entry) Key() []any { return decodeKey(e.key) }

// Find yields the entries of a query that can be decoded. It waits up to patience for a build. An error is the last value.
func (r *Reader) Find(ctx context.Context, q Query, firstPage int, patience time.Duration) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var omission error
		more := true
		missing, err := r.search(ctx, q, firstPage, patience, func(e Entry) bool {
			if e.Err != nil {
				omission = fmt.Errorf("%w: %v: the value of %.80q: %w", ErrIncomplete, r.Definition, e.ID, e.Err)
			} else {
				more = yield(e, nil)
			}
			return more
		})
		if q.Strict && missing > 0 {
			omission = fmt.Errorf(`%w: %v leaves out %s; see "troupe indexes"`, ErrIncomplete, r.Definition, entityCount(missing))
		}
		if err := cmp.Or(err, omission); err != nil && more {
			yield(Entry{}, err)
		}
	}
}

// A Page is a part of a query's result, including the entries that cannot be decoded.
type Page struct {
	Entries []Entry
	Next    string // a cursor, if there are more
	Missing int64  // entities that are left out of the whole index
}

// Page returns up to limit entries.
func (r *Reader) Page(ctx context.Context, q Query, limit int, patience time.Duration) (p Page, err error) {
	p.Missing, err = r.search(ctx, q, limit+1, patience, func(e Entry) bool {
		if len(p.Entries) == limit {
			p.Next = p.Entries[limit-1].Cursor
			return false
		}
		p.Entries = append(p.Entries, e)
		return true
	})
	return p, err
}

func (r *Reader) search(ctx context.Context, q Query, firstPage int, patience time.Duration, yield func(Entry) bool) (missing int64, err error) {
	selected, missing, err := r.prepare(ctx, q, patience)
	if err == nil {
		selected.Limit = min(firstPage, store.MaxPage)
		err = r.scan(ctx, selected, yield)
	}
	if err != nil {
		return 0, fmt.Errorf("%v: %w", r.Definition, err)
	}
	return missing, nil
}

func (r *Reader) prepare(ctx context.Context, q Query, patience time.Duration) (selected store.IndexRange, missing int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	last, valid := parseCursor(r.Definition, q.After)
	if q.After != "" && !valid {
		return selected, 0, errCursor
	}
	if r.isHashed() && (q.From != nil || q.To != nil) {
		return selected, 0, ErrUnordered
	}
	overlay, _ := r.db.(*Overlay)
	if q.Strict { // it needs the latest count of missing entities
		overlay = nil
	}
	built, err := overlay.awaitBuild(ctx, r.builder)
	if err != nil {
		return selected, 0, err
	}
	q.Prefix = slices.Clone(q.Prefix)
	for i := 0; i < len(q.Prefix) && err == nil; i++ {
		q.Prefix[i], err = r.resolve(ctx, q.Prefix[:i], q.Prefix[i], last.Key)
	}
	if err == nil {
		q.From, err = r.resolveBound(ctx, q.Prefix, q.From, last.Key)
	}
	if err == nil {
		q.To, err = r.resolveBound(ctx, q.Prefix, q.To, last.Key)
	}
	if err == nil {
		selected, err = rangeOf(r.Definition, q)
	}
	return selected, built.missing(), err
}

// resolve gives a [Text] in a prefix its type. sample is a key with that prefix, or empty.
func (r *Reader) resolve(ctx context.Context, before []any, part any, sample string) (any, error) {
	if text, _ := part.(Text); text == "" || text.spelled() == nil && text.bytes() == nil {
		return part, nil
	}
	typed, err := r.resolveBound(ctx, before, part, sample)
	if errors.Is(err, ErrBound) {
		return part, nil // it matches nothing
	}
	return typed, err
}

// resolveBound gives a [Text] the type that the sample has in its place, or else the last key with the prefix.
func (r *Reader) resolveBound(ctx context.Context, prefix []any, part any, sample string) (any, error) {
	text, untyped := part.(Text)
	if !untyped {
		return part, nil
	}
	start, err := r.encodeKey(prefix...)
	samplesPart := len(sample) > len(start)
	if err == nil && !samplesPart {
		sample, err = r.lastKey(ctx, start)
	}
	rest, found := strings.CutPrefix(sample, start)
	if err != nil || !found || rest == "" {
		return part, err
	}
	return text.as(rest[0])
}

func (r *Reader) lastKey(ctx context.Context, prefix string) (string, error) {
	rows, err := r.rows(ctx, store.IndexRange{Index: r.storedName(), From: clip(prefix), To: clip(prefix + beyondParts), Reverse: true, Limit: 1})
	if len(rows) == 0 {
		return "", err
	}
	return rows[0].Key, err
}

func (r *Reader) scan(ctx context.Context, selected store.IndexRange, yield func(Entry) bool) error {
	for {
		rows, err := r.rows(ctx, selected)
		if err != nil {
			return err
		}
		for _, row := range rows {
			e, err := r.decode(row)
			if err != nil || !yield(e) {
				return err
			}
		}
		if len(rows) < selected.Limit {
			return nil
		}
		selected = resume(selected, rows[len(rows)-1])
		selected.Limit = min(4*selected.Limit, store.MaxPage)
	}
}

func (r *Reader) rows(ctx context.Context, selected store.IndexRange) ([]store.IndexRow, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return r.db.IndexRows(ctx, r.ring, selected)
}

func (r *Reader) decode(row store.IndexRow) (Entry, error) {
	e := Entry{ID: idOf(row), Cursor: cursorOf(r.Definition, row), Value: r.Value.New(), key: row.Key}
	_, data := splitValue(row.Value)
	_, e.Err = r.Codec.Decode(data, e.Value)
	if codecwait.Is(e.Err) {
		return e, fmt.Errorf("the value of %.80q: %w", e.ID, e.Err)
	}
	if e.Err != nil {
		r.builder.report(e.ID, "its entry cannot be decoded", true)
	}
	return e, nil
}
