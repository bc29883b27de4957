//go:build full || acceptance

package nodetest

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/storetest"
)

// An isolated node leaves its lease free for 5 s. If the store fails for the witnesses in that time, the node takes
// its lease, and the resolver removes it. The witnesses then still fence it, so that its shards skip the margin.
func TestAnEvictionThatAStoreFaultInterruptsFollowsTheResolver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		witnesses := f.stores[:2]
		set := func(fault storetest.Fault) {
			for _, s := range witnesses {
				s.Set(fault)
			}
		}
		f.isolate(2)
		time.AfterFunc(2750*time.Millisecond, func() { set(storetest.LoseAnswer) })
		time.AfterFunc(5250*time.Millisecond, func() { set(storetest.None) })
		if took := f.callVolatile(0); took > 17*time.Second {
			t.Errorf("recovered in %v, want at most 17s", took)
		}
	})
}

// The store returns only briefly. The witness needs 1.5 s with its own lease, and then three requests in a row.
func TestAnEvictionNeedsTheStoreForOnlyThreeSeconds(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(2, defaults)
		witness := f.stores[0]
		f.stores[1].Set(storetest.Hang)
		f.isolate(1)
		time.Sleep(2900 * time.Millisecond)
		witness.Set(storetest.LoseAnswer)
		time.Sleep(3700 * time.Millisecond)
		witness.Set(storetest.None)
		time.Sleep(3 * time.Second)
		witness.Set(storetest.Hang)
		w.gone(time.Second, f.nodes[0], f.nodes[1].ID())
	})
}
