package index

import (
	"bytes"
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
	"github.com/troupe-go/troupe/store/driver"
)

// FirstPage is a first page for a reader that may stop early. Later pages are larger.
const FirstPage = 64

// ErrIncomplete is entity.ErrIncomplete.
const ErrIncomplete = actor.Error("entity: the index is incomplete")

// A Reader answers the queries of one index on one node.
type Reader struct {
	*Definition
	db      driver.Indexer
	ring    driver.TypeID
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

// A beginning is the first page of a query.
type beginning struct {
	selected driver.IndexRange
	rows     []driver.IndexRow
	missing  int64
}

func (r *Reader) search(ctx context.Context, q Query, firstPage int, patience time.Duration, yield func(Entry) bool) (missing int64, err error) {
	began, limit := time.Now(), min(firstPage, driver.MaxPage)
	first, valid := r.guessFirstPage(ctx, q, limit, patience/2)
	if !valid {
		first, err = r.awaitFirstPage(ctx, q, limit, patience-time.Since(began))
	}
	if err == nil {
		err = r.scan(ctx, first.selected, first.rows, yield)
	}
	if err != nil {
		return 0, fmt.Errorf("%v: %w", r.Definition, err)
	}
	return first.missing, nil
}

// guessFirstPage reads a page and the index's record in one request. The page is valid if the record is the one that an
// earlier Find has seen ready. Every write gives a record a new nonce, so the index has been ready ever since.
func (r *Reader) guessFirstPage(ctx context.Context, q Query, limit int, patience time.Duration) (first beginning, valid bool) {
	known := r.builder.lastReady.Load()
	if known == nil || r.builder.readsApart.Load() {
		return first, false
	}
	ctx, cancel := context.WithTimeout(ctx, min(patience, storeTimeout))
	defer cancel()
	record := driver.KeyRead{Shard: r.builder.catalog.tenure.Shard, Key: known.name}
	first, err := r.prepare(ctx, q, limit, func() (progress, error) { return known.progress, nil })
	if err == nil {
		withRecord := first.selected
		withRecord.With = &record
		first.rows, err = r.db.IndexRows(ctx, r.ring, withRecord)
	}
	switch e := record.Entry; {
	case err != nil:
	case e != nil && bytes.Equal(e.Value, known.data):
		return first, true
	case e == nil || e.Revision == 0 || e.Revision == known.revision: // the store lacks With, or a wrapper changes what Get returns
		r.builder.readsApart.Store(true)
	}
	overlay, _ := r.db.(*Overlay)
	overlay.discardReads()
	r.builder.lastReady.CompareAndSwap(known, nil)
	return first, false
}

// awaitFirstPage waits up to patience until the index is ready, and then reads a page.
func (r *Reader) awaitFirstPage(ctx context.Context, q Query, limit int, patience time.Duration) (beginning, error) {
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	overlay, _ := r.db.(*Overlay)
	if q.Strict { // it needs the latest count of missing entities
		overlay = nil
	}
	first, err := r.prepare(patient, q, limit, func() (progress, error) { return overlay.awaitBuild(patient, r.builder) })
	if err == nil {
		first.rows, err = r.rows(ctx, first.selected)
	}
	return first, err
}

// prepare returns a beginning without its rows. It refuses a malformed query before it calls awaitBuild.
func (r *Reader) prepare(ctx context.Context, q Query, limit int, awaitBuild func() (progress, error)) (first beginning, err error) {
	last, valid := parseCursor(r.Definition, q.After)
	if q.After != "" && !valid {
		return first, errCursor
	}
	if r.isHashed() && (q.From != nil || q.To != nil) {
		return first, ErrUnordered
	}
	built, err := awaitBuild()
	if err != nil {
		return first, err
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
		first.selected, err = rangeOf(r.Definition, q)
	}
	first.selected.Limit, first.missing = limit, built.missing()
	return first, err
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
	rows, err := r.rows(ctx, driver.IndexRange{Index: r.storedName(), From: clip(prefix), To: clip(prefix + beyondParts), Reverse: true, Limit: 1})
	if len(rows) == 0 {
		return "", err
	}
	return rows[0].Key, err
}

// scan yields the rows of a first page, and those of the pages that follow it.
func (r *Reader) scan(ctx context.Context, selected driver.IndexRange, rows []driver.IndexRow, yield func(Entry) bool) (err error) {
	for err == nil {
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
		selected.Limit = min(4*selected.Limit, driver.MaxPage)
		rows, err = r.rows(ctx, selected)
	}
	return err
}

func (r *Reader) rows(ctx context.Context, selected driver.IndexRange) ([]driver.IndexRow, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return r.db.IndexRows(ctx, r.ring, selected)
}

func (r *Reader) decode(row driver.IndexRow) (Entry, error) {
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
