//go:build full || acceptance

package nodetest

import (
	"testing"
	"time"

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
