package remember

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	maxWorkers = 4
	firstRetry = 100 * time.Millisecond
)

// A Shard is a hosted shard whose entities are remembered.
type Shard interface {
	// Request returns the next request, if there is one.
	Request() (*Request, bool)
	// Complete applies a result. It returns the number of consecutive failures if a retry is needed.
	Complete(r *Request, err error) (failures int)
}

// Workers serve shards in turn, a few at a time, and retry with backoff. Their lock is a leaf.
type Workers struct {
	maxRetry time.Duration
	warnings *drops.Log
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
	listing  atomic.Bool // Negative is reading the store

	mu      sync.Mutex
	queue   []Shard // each at most once
	running int
}

// New returns idle workers.
func New(maxRetry time.Duration, warnings *drops.Log) *Workers {
	w := &Workers{maxRetry: maxRetry, warnings: warnings}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// Close cancels the running requests and waits for them. w may be nil.
func (w *Workers) Close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.work.Wait()
}

// Add queues a shard that has a request.
func (w *Workers) Add(s Shard) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue = append(w.queue, s)
	if w.running < maxWorkers && w.ctx.Err() == nil {
		w.running++
		w.work.Go(func() {
			for s := w.next(); s != nil; s = w.next() {
				w.serve(s)
			}
		})
	}
}

// next returns the next shard, or nil if the calling worker must exit.
func (w *Workers) next() Shard {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 || w.ctx.Err() != nil {
		w.running--
		return nil
	}
	s := w.queue[0]
	w.queue[0], w.queue = nil, w.queue[1:]
	return s
}

func (w *Workers) serve(s Shard) {
	r, ok := s.Request()
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(w.ctx, fence.StoreTimeout)
	defer cancel()
	err := r.run(ctx, r.Fence)
	if failures := s.Complete(r, err); failures > 0 {
		w.warnings.Warn("store request for remembered entities failed; retrying", "remember",
			slog.String("shard", r.Fence.Shard.ID), slog.Int("tries", failures), slog.Any("error", err))
		time.AfterFunc(timing.Backoff(min(failures-1, 10), firstRetry, w.maxRetry), func() { w.Add(s) })
	}
}

// Negative calls found, in the background, for each negative shard number that is in use.
func (w *Workers) Negative(in driver.State, r driver.TypeID, shards int, found func(number int)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if in == nil || w.ctx.Err() != nil || w.listing.Swap(true) {
		return
	}
	w.work.Go(func() {
		defer w.listing.Store(false)
		ctx, cancel := context.WithTimeout(w.ctx, fence.StoreTimeout)
		defer cancel()
		numbers, err := negativeShards(ctx, in, shardlayout.Metadata(r).Shard, shards)
		if err != nil && w.ctx.Err() == nil {
			w.warnings.Warn("cannot list the shards of remembered entities; retrying", "remember", slog.Any("error", err))
		}
		for _, n := range numbers {
			found(n)
		}
	})
}
