//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// slowLeases delays each request for a lease, and then its answer, by half of a round trip.
type slowLeases struct {
	*storetest.Faulty
	roundTrip *atomic.Int64
}

func (s slowLeases) slowly(ctx context.Context, request func() (store.Holding, error)) (store.Holding, error) {
	oneWay := time.Duration(s.roundTrip.Load() / 2)
	if !wake.Sleep(ctx, oneWay) {
		return store.Holding{}, store.ErrUnknown
	}
	h, err := request()
	if !wake.Sleep(ctx, oneWay) {
		return store.Holding{}, store.ErrUnknown
	}
	return h, err
}

func (s slowLeases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	return s.slowly(ctx, func() (store.Holding, error) { return s.Faulty.Acquire(ctx, name, owner, ttl) })
}

func (s slowLeases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.Holding, error) {
	return s.slowly(ctx, func() (store.Holding, error) { return s.Faulty.Renew(ctx, name, owner, token, ttl) })
}

// A renewal of the liveness lease takes two requests. At these round trips, only the first is answered in time.
func TestASilentHostIsReplacedAlthoughTheStoreIsSlow(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for _, slow := range []time.Duration{550 * time.Millisecond, 650 * time.Millisecond, 900 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d nodes and %v", size, slow), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					roundTrip := new(atomic.Int64)
					f := w.startFleet(size, true, func(c *troupe.Config) {
						c.Store = slowLeases{c.Store.(*storetest.Faulty), roundTrip}
					})
					roundTrip.Store(int64(slow))
					lost := size - 1
					f.stores[lost].Set(storetest.Hang)
					f.isolate(lost)
					if took := f.callVolatile(0); took > 12*time.Second || !f.nodes[lost].Paused() {
						t.Errorf("recovered in %v, old host paused: %v; want within 12s, true", took, f.nodes[lost].Paused())
					}
				})
			})
		}
	}
}
