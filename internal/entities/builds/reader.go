package builds

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// readWithin limits each request. A limit for a whole read would let a slow store fail every read, and
// so every save of an entity with an unknown field.
const readWithin = 5 * time.Second

// A limitedStore gives each request of a [loader] its own time limit.
type limitedStore struct{ store.Store }

func (s limitedStore) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	return s.Store.Get(ctx, shard, key)
}

func (s limitedStore) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	return s.Store.Live(ctx, cluster)
}

// A reader keeps a node's copy of the [History], and makes one read at a time.
type reader struct {
	loader *loader                  // belongs to the holder of turn
	given  atomic.Pointer[[]string] // see acceptances.given
	turn   chan struct{}
	latest atomic.Pointer[reading]
}

// A reading is the outcome of one read.
type reading struct {
	history *History // after a failure, that of the last success; nil if there was none
	began   time.Time
	err     error
}

func newReader(s Store, selected func(View) []Entry) *reader {
	s.DB = limitedStore{s.DB}
	r := &reader{loader: newLoader(s, selected), turn: make(chan struct{}, 1)}
	r.given.Store(new([]string))
	r.latest.Store(new(reading))
	return r
}

// newerThan returns the outcome of a read that has begun at most maxAge ago. It waits for at most two reads.
func (r *reader) newerThan(ctx context.Context, maxAge time.Duration) *reading {
	oldest := time.Now().Add(-maxAge)
	if last := r.latest.Load(); last.began.After(oldest) {
		return last
	}
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return &reading{history: r.latest.Load().history, err: ctx.Err()}
	}
	last := r.latest.Load()
	if last.began.After(oldest) {
		return last
	}
	next := &reading{began: time.Now()}
	next.history, next.err = r.loader.history(context.Background(), *r.given.Load()) // other callers share the outcome
	if next.err != nil {
		next.history = last.history
	}
	r.latest.Store(next)
	return next
}
