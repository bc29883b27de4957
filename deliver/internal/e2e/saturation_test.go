//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A saturatedStore commits as Cassandra does: each write of a batch is a request, and 64 of them run at once. Its
// server takes them in order, and also executes one whose client has given up.
type saturatedStore struct {
	store.Store
	batch.PerEntity
	server   chan struct{} // of capacity 1
	requests atomic.Int64
	loseNext atomic.Bool
}

const writeCost = 10 * time.Millisecond

func (s *saturatedStore) Commit(ctx context.Context, b driver.Batch) error {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(len(b.Writes), 64) {
		workers.Go(func() {
			for ctx.Err() == nil && next.Add(1) <= int64(len(b.Writes)) {
				s.request(ctx)
			}
		})
	}
	workers.Wait()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnknown, err)
	}
	return s.Store.Commit(ctx, b)
}

func (s *saturatedStore) request(ctx context.Context) {
	s.requests.Add(1)
	done := make(chan struct{})
	if lost := s.loseNext.Swap(false); !lost {
		go func() {
			s.server <- struct{}{}
			time.Sleep(writeCost)
			<-s.server
			close(done)
		}()
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (*saturatedStore) Abandon(context.Context, driver.Batch) (applied bool, err error) {
	return false, nil
}

func TestAnOverloadedPerEntityStoreGetsFewWritesTwice(t *testing.T) {
	for _, callers := range []int{128, 400, 2000} {
		t.Run(fmt.Sprint(callers), func(t *testing.T) {
			inBubble(t, func(a *app) {
				memory := store.NewMemory()
				db := &saturatedStore{Store: memory, server: make(chan struct{}, 1)}
				a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
					func(_ int, c *troupe.Config) { c.Store = db })
				call := func(id string, within time.Duration) {
					ctx, cancel := context.WithTimeout(a.t.Context(), within)
					defer cancel()
					if _, err := a.add(ctx, a.App(0), id, "x"); err != nil {
						a.t.Errorf("call to %s: %v", id, err)
					}
				}
				var calls sync.WaitGroup
				for i := range callers {
					calls.Go(func() { call(fmt.Sprint(i), 10*time.Minute) })
				}
				calls.Wait()
				if got, limit := db.requests.Load(), int64(callers+callers/16); got > limit {
					a.t.Errorf("%d calls have caused %d writes, want at most %d", callers, got, limit)
				}

				call("afterwards", time.Second)
				db.loseNext.Store(true) // without load, a lost request is still repeated soon
				call("afterwards", 2*time.Second)
			})
		})
	}
}
