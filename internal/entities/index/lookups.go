package index

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// lookups combines the concurrent reads of one kind. Until it is opened, they are unsupported.
type lookups[K, V any] struct{ queue batch.Queue[*lookup[K, V]] }

type lookup[K, V any] struct {
	keys   []K
	values []V
	err    error
}

func (q *lookups[K, V]) open(db store.Store, r driver.TypeID, read func(context.Context, driver.TypeID, []K) ([]V, error)) {
	q.queue.Overlap = batch.OverlapFor(db)
	q.queue.Run = func(all []*lookup[K, V]) {
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		var keys []K
		for _, l := range all {
			keys = append(keys, l.keys...)
		}
		values, err := read(ctx, r, keys)
		for _, l := range all {
			l.err = err
			if err == nil {
				l.values, values = values[:len(l.keys)], values[len(l.keys):]
			}
		}
	}
}

func (q *lookups[K, V]) get(ctx context.Context, keys ...K) ([]V, error) {
	l := &lookup[K, V]{keys: keys}
	if err := q.queue.Do(ctx, l, len(keys)*driver.MaxIndexValue); err != nil {
		return nil, err
	}
	return l.values, l.err
}
