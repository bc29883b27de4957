package engine

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Feed reads the committed events of one type. Package projection builds on it.
type Feed struct {
	source feedSource
	decode func(driver.Record) (any, error)
	prunes bool
	sparse bool // a version without Changes may have left out events
}

// feedSource hides a *Journal, whose generic fields an application's packages would otherwise compile.
type feedSource interface {
	address() driver.TypeID
	page(ctx context.Context, q driver.Query) (driver.History, error)
	watch(notify func(shards []string))
}

func (j *Journal) address() driver.TypeID { return j.ring }

func (j *Journal) page(ctx context.Context, q driver.Query) (driver.History, error) {
	return j.pages.start(q)(ctx)
}

// Feed returns the read side of the journal, or nil if the model has neither events nor
// [Options.Changes].
func (j *Journal) Feed() *Feed {
	if j.model.Apply == nil && !j.model.Changes {
		return nil
	}
	return &Feed{j, j.model.decodeChange, j.model.KeepEvents > 0 && j.model.Apply != nil, j.model.Apply == nil}
}

// Ring returns the address of the type in the store.
func (f *Feed) Ring() driver.TypeID { return f.source.address() }

// Prunes reports whether the model deletes old events; see [Options].
func (f *Feed) Prunes() bool { return f.prunes }

// HasStates reports whether the events are the changes of a stored state, each of which replaces the earlier ones.
func (f *Feed) HasStates() bool { return f.sparse }

// Decode verifies, decodes and upcasts a stored event. A panic becomes an error.
func (f *Feed) Decode(r driver.Record) (event any, err error) {
	defer errtree.Catch(&err)
	return f.decode(r)
}

// Records returns an entity's stored events after a sequence number.
func (f *Feed) Records(ctx context.Context, id string, after int64) iter.Seq2[driver.Record, error] {
	return func(yield func(driver.Record, error) bool) {
		query := driver.Query{Entity: store.EntityKey(id), After: after, Limit: driver.MaxPage}
		if f.sparse && after == 0 {
			var err error
			if query.After, err = f.lastGap(ctx, query); err != nil {
				yield(driver.Record{}, err)
				return
			}
		}
		gap := func() error {
			return fmt.Errorf("%w: entity %.80q, cursor %d: read from 0 for the events that are still stored", ErrGap, id, query.After)
		}
		for {
			page, err := f.source.page(ctx, query)
			if err == nil && query.After > 0 && page.Head == 0 { // the entity may have been purged
				page, err = f.source.page(ctx, driver.Query{Entity: query.Entity, Limit: 1, Snapshot: true})
				if err == nil && page.Head > 0 {
					continue
				}
			}
			if err == nil && query.After > 0 && query.After < max(page.Head, page.Floor) && (len(page.Events) == 0 || page.Events[0].Seq != query.After+1) {
				err = gap()
			}
			if err != nil {
				yield(driver.Record{}, err)
				return
			}
			for _, r := range page.Events {
				if query.After > 0 && r.Seq != query.After+1 {
					yield(driver.Record{}, gap())
					return
				}
				query.After = r.Seq
				if !yield(r, nil) {
					return
				}
			}
			if len(page.Events) == 0 || query.After >= page.Head {
				return
			}
		}
	}
}

// lastGap returns the highest sequence number that has no event although an earlier one has, or 0.
func (f *Feed) lastGap(ctx context.Context, query driver.Query) (gap int64, _ error) {
	for {
		page, err := f.source.page(ctx, query)
		if err != nil {
			return 0, err
		} else if len(page.Events) == 0 && query.After > 0 {
			return page.Head, nil
		}
		for _, r := range page.Events {
			if query.After > 0 && r.Seq != query.After+1 {
				gap = r.Seq - 1
			}
			query.After = r.Seq
		}
		if len(page.Events) == 0 || query.After >= page.Head {
			return gap, nil
		}
	}
}

// loadDistinct is driver.Journal.Load that sends equal queries once. Their answers share memory.
func (j *Journal) loadDistinct(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	var distinct []driver.Query
	index := map[driver.Query]int{}
	for _, q := range queries {
		if _, seen := index[q]; !seen {
			index[q], distinct = len(distinct), append(distinct, q)
		}
	}
	found, err := j.db.Load(ctx, r, distinct)
	if err != nil {
		return nil, err
	}
	all := make([]driver.History, len(queries))
	for i, q := range queries {
		all[i] = found[index[q]]
	}
	return all, nil
}

// Watch calls notify after each write of events on this node.
func (f *Feed) Watch(notify func(shards []string)) { f.source.watch(notify) }

func (j *Journal) watch(notify func(shards []string)) {
	w := &j.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, notify)
}

type watchers struct {
	deferred optional.DeferredFeeds // may be nil

	mu  sync.RWMutex
	all []func(shards []string)
}

// committed reports a write, unless the store will call published for it. A worker would find nothing before that.
func (w *watchers) committed(feeds driver.FeedLocator, write *driver.Write) {
	if w.deferred == nil || !w.deferred.Holds(write.TypeID(), write.Entity) {
		w.published(feedOf(feeds, write.TypeID(), write))
	}
}

func (w *watchers) published(shard string) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, notify := range w.all {
		notify([]string{shard})
	}
}

// feedOf returns the shard under which projections find the events of a committed write. feeds may be nil.
func feedOf(feeds driver.FeedLocator, r driver.TypeID, w *driver.Write) string {
	if feeds != nil {
		return cmp.Or(feeds.FeedOf(r, w.Entity), w.Ownership.Shard.ID)
	}
	return w.Ownership.Shard.ID
}
