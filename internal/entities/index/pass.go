package index

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	rewritesAtOnce = 64
	rowsAtOnce     = 250
	loadsAtOnce    = 25 // each may return megabytes

	// A busy entity delays its page only briefly, and gets more time once all others are done.
	firstRewriteTimeout = 10 * time.Second
	laterRewriteTimeout = 2 * time.Minute
)

// A Rewriter has an entity write all its entries in one index.
type Rewriter func(ctx context.Context, index, id string) error

// A pass does the work of a build, one page at a time.
type pass struct {
	db      store.Indexer
	store   store.Store // the same
	ring    store.Ring
	index   string
	rewrite Rewriter
}

// advance rewrites the next page.
func (p pass) advance(ctx context.Context, from progress) (progress, error) {
	next, err := p.next(ctx, from)
	if err != nil {
		return from, err
	}
	timeout := firstRewriteTimeout
	if from.Phase == phaseFailures {
		timeout = laterRewriteTimeout
	}
	failed := p.rewriteAll(ctx, next.ids, timeout)
	return from.after(next, failed), ctx.Err()
}

func (p pass) next(ctx context.Context, from progress) (next page, err error) {
	ctx, cancel := context.WithTimeout(ctx, 6*storeTimeout) // for several requests
	defer cancel()
	switch from.Phase {
	case phaseRows:
		return p.orphans(ctx, from)
	case phaseEntities:
		next.ids, next.entity, err = store.ListIDs(ctx, p.store, p.ring, from.Entity, store.MaxPage)
	case phaseFailures:
		for _, f := range from.Failures {
			next.ids = append(next.ids, string(f.ID))
		}
	default:
		err = fmt.Errorf("the phase %.40q is unknown", from.Phase)
	}
	return next, err
}

// orphans returns the entities that have one of the next rows and do not exist. Each of the others is listed in
// the next phase, or removes its rows when it is deleted.
func (p pass) orphans(ctx context.Context, from progress) (next page, err error) {
	selected := store.IndexRange{Index: p.index, From: string(from.Key), To: beyondParts, After: from.Entity, Limit: rowsAtOnce}
	rows, err := p.db.IndexRows(ctx, p.ring, selected)
	if err != nil {
		return next, err
	}
	if len(rows) == rowsAtOnce {
		next.key, next.entity = rows[len(rows)-1].Key, rows[len(rows)-1].Entity
	}
	for some := range slices.Chunk(rows, loadsAtOnce) {
		queries := make([]store.Query, len(some))
		for i, row := range some {
			queries[i] = store.Query{Entity: row.Entity, Limit: 1, Snapshot: true}
		}
		found, err := p.db.Load(ctx, p.ring, queries)
		if err != nil {
			return next, err
		}
		for i := range found {
			if found[i].Head == found[i].Snapshot.Origin {
				next.ids = append(next.ids, idOf(some[i]))
			}
		}
	}
	slices.Sort(next.ids)
	next.ids = slices.Compact(next.ids)
	return next, nil
}

func (p pass) rewriteAll(ctx context.Context, ids []string, timeout time.Duration) (failed []failure) {
	errs := make([]error, len(ids))
	slots := make(chan struct{}, rewritesAtOnce)
	var calls sync.WaitGroup
	for i, id := range ids {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			errs[i] = p.rewrite(ctx, p.index, id)
		})
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			failed = append(failed, failure{[]byte(ids[i]), fmt.Sprintf("%.300v", err)})
		}
	}
	return failed
}
