package index

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An Overlay is an index as one Find of a transaction sees it: the stored rows, with the transaction's changes. It
// records the stored pages, so that the commit can check them.
type Overlay struct {
	driver.Indexer
	of      *Definition
	changes map[string]driver.IndexEntries // by entity
	built   *atomic.Pointer[progress]      // the index's record, once a Find of the same method has found it ready
	page    []driver.IndexRow              // of the last read

	mu    sync.Mutex // the loop may outlive its method
	reads []engine.Read
}

// StoredName returns the Index of its driver.IndexEntries.
func StoredName(d *Definition) string { return d.storedName() }

// NewOverlay keeps changes, which may be nil. earlier has the overlays of the method's other calls of Find.
func NewOverlay(d *Definition, changes map[string]driver.IndexEntries, earlier []*Overlay) *Overlay {
	if changes == nil {
		changes = map[string]driver.IndexEntries{}
	}
	o := &Overlay{of: d, changes: changes, built: new(atomic.Pointer[progress])}
	if at := slices.IndexFunc(earlier, func(other *Overlay) bool { return other.of == d }); at >= 0 {
		o.built = earlier[at].built
	}
	return o
}

// awaitBuild reads the index's record once for each method, as a Find does once for all its pages. o may be nil.
func (o *Overlay) awaitBuild(ctx context.Context, b *builder) (progress, error) {
	if o == nil {
		return b.await(ctx)
	}
	if known := o.built.Load(); known != nil {
		return *known, nil
	}
	built, err := b.await(ctx)
	if err == nil {
		o.built.Store(&built)
	}
	return built, err
}

// discardReads forgets the pages so far, because the Find begins again. o may be nil.
func (o *Overlay) discardReads() {
	if o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.reads = nil
	}
}

// SetState adds the entity whose method is running. It fails if the codec is unavailable.
func (o *Overlay) SetState(id string, state any) error {
	e := entriesOf(o.of, id, state)
	if codecwait.Is(e.fault) {
		return e.fault
	}
	o.changes[store.EntityKey(id)] = e.IndexEntries
	return nil
}

// Over returns a reader that reads through the overlay.
func (o *Overlay) Over(r *Reader) *Reader {
	overlaid := *r
	o.Indexer, overlaid.db = r.db, o
	return &overlaid
}

// IndexRows implements driver.Indexer.
func (o *Overlay) IndexRows(ctx context.Context, ring driver.TypeID, q driver.IndexRange) (rows []driver.IndexRow, err error) {
	for stored := q; ; stored = resume(stored, o.page[len(o.page)-1]) {
		o.page, err = o.Indexer.IndexRows(ctx, ring, stored)
		if err != nil {
			return nil, err
		}
		o.mu.Lock()
		o.reads = append(o.reads, newRead(ring.Type, stored, o.page))
		o.mu.Unlock()
		rows = append(rows, o.remaining(o.page)...)
		if len(o.page) < q.Limit || len(rows) >= q.Limit {
			break
		}
	}
	rows = append(rows, o.added(q)...)
	sorting.Func(rows, compareRows)
	if q.Reverse {
		slices.Reverse(rows)
	}
	return rows[:min(len(rows), q.Limit)], nil
}

func (o *Overlay) remaining(stored []driver.IndexRow) (rows []driver.IndexRow) {
	for _, row := range stored {
		e, changed := o.changes[row.Entity]
		if e.ValueOnly {
			row.Value = e.Value
		}
		if !changed || e.ValueOnly {
			rows = append(rows, row)
		}
	}
	return rows
}

func (o *Overlay) added(q driver.IndexRange) (rows []driver.IndexRow) {
	lower, upper := driver.IndexRow{Key: q.From, Entity: q.After}, driver.IndexRow{Key: q.To}
	if q.Reverse {
		lower.Entity, upper.Entity = "", q.After
	}
	for entity, e := range o.changes {
		for _, key := range e.Keys {
			if row := (driver.IndexRow{Key: key, Entity: entity, Value: e.Value}); compareRows(lower, row) < 0 && compareRows(row, upper) < 0 {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

func compareRows(a, b driver.IndexRow) int {
	return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Entity, b.Entity))
}

// StopAt notes that the loop has ended at an entry, so that later rows may change. o may be nil.
func (o *Overlay) StopAt(e Entry) {
	if o == nil {
		return
	}
	seen := 1 + slices.IndexFunc(o.page, func(row driver.IndexRow) bool { return row.Key == e.key && idOf(row) == e.ID })
	if seen == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	last := &o.reads[len(o.reads)-1]
	last.Range.Limit = seen
	*last = newRead(last.Type, last.Range, o.page[:seen])
}

// Reads returns the pages so far.
func (o *Overlay) Reads() []engine.Read {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.reads)
}

func newRead(typ string, q driver.IndexRange, rows []driver.IndexRow) engine.Read {
	q.With = nil
	r := engine.Read{IndexRead: driver.IndexRead{Type: typ, Range: q, Digest: driver.DigestRows(rows)}, Large: len(rows) > FirstPage}
	for i := 0; i < len(rows) && !r.Large; i++ {
		r.Entities = append(r.Entities, rows[i].Entity)
	}
	return r
}
