package growth

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A distantStore has expired keys whose removal takes a fixed time, and 20 µs for each.
type distantStore struct {
	*store.Memory
	fixed   time.Duration
	expired atomic.Int64
}

func (s *distantStore) ExpireResults(ctx context.Context, limit int) (int, error) {
	n := min(int64(limit), s.expired.Load())
	s.expired.Add(-n)
	select {
	case <-time.After(s.fixed + time.Duration(n)*20*time.Microsecond):
	case <-ctx.Done():
	}
	return int(n), ctx.Err()
}

func TestCleanupKeepsUpWhateverItsFixedCost(t *testing.T) {
	for _, fixed := range []time.Duration{300 * time.Millisecond, 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			db := &distantStore{Memory: store.NewMemory(), fixed: fixed}
			db.expired.Store(60_000)
			start(t, func() store.Store { return db })
			time.Sleep(4 * time.Minute)
			if left := db.expired.Load(); left > 0 {
				t.Errorf("with a fixed cost of %v, %d of 60,000 keys are left", fixed, left)
			}
		})
	}
}
