//go:build full || acceptance

package nodetest

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// An isolated node leaves its lease free for 5 s. A witness that has begun to evict it must use that time, even if
// the store fails meanwhile. Otherwise the node takes its lease, and recovery waits for the resolver.
func TestAnEvictionThatHasBegunSurvivesAStoreFault(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, true, defaults)
		witnesses := f.stores[:2]
		set := func(fault storetest.Fault) {
			for _, s := range witnesses {
				s.Set(fault)
			}
		}
		f.isolate(2)
		time.AfterFunc(2750*time.Millisecond, func() { set(storetest.LoseAnswer) })
		time.AfterFunc(5250*time.Millisecond, func() { set(storetest.None) })
		if took := f.callVolatile(0); took > 8*time.Second {
			t.Errorf("recovered in %v, want at most 8s", took)
		}
	})
}

// lateRenewals delays a node's requests for its own liveness lease, so that its evictions are answered first.
type lateRenewals struct{ *storetest.Faulty }

func (s lateRenewals) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	h, err := s.Faulty.Acquire(ctx, name, owner, ttl)
	if name == "troupe/alive/"+owner {
		time.Sleep(10 * time.Millisecond)
	}
	return h, err
}

// The store returns for only one round of requests. The witness is still paused when its eviction is granted,
// and must not need another request to report it.
func TestAnEvictionNeedsOnlyOneAnswerFromTheStore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(2, true, func(c *troupe.Config) { c.Store = lateRenewals{c.Store.(*storetest.Faulty)} })
		witness := f.stores[0]
		f.stores[1].Set(storetest.Hang)
		f.isolate(1)
		time.Sleep(2900 * time.Millisecond)
		witness.Set(storetest.LoseAnswer)
		time.Sleep(3700 * time.Millisecond)
		witness.Set(storetest.None)
		time.Sleep(500 * time.Millisecond)
		witness.Set(storetest.Hang)
		w.gone(time.Second, f.nodes[0], f.nodes[1].ID())
	})
}
