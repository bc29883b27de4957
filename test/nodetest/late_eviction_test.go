//go:build full || acceptance

package nodetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/storetest"
)

// wantSurvivesBrokenLink breaks a link of node 0 for too short a time to have it evicted. That makes the node request
// its liveness lease, so it stops if a request from an earlier fault has taken that lease.
func (f *fleet) wantSurvivesBrokenLink() {
	f.t.Helper()
	heal := f.part(f.nodes[:1], f.nodes[1:2])
	time.Sleep(2 * time.Second)
	heal()
	time.Sleep(10 * time.Second)
	if err := f.nodes[0].Err(); err != nil {
		f.t.Errorf("a healthy node has stopped: %v", err)
	}
}

// Node 1 loses its links, and then the store while it tries to evict node 0. It is evicted itself, and reaches
// the store again when node 0 no longer needs its lease.
func TestAnEvictedWitnessEvictsNobody(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Hang, storetest.LoseRequest, storetest.Delay} {
		for _, storeLostAfter := range []time.Duration{3 * time.Second, 5 * time.Second, 7 * time.Second} {
			for _, outage := range []time.Duration{8 * time.Second, 12 * time.Second} {
				t.Run(fmt.Sprintf("fault %d after %v for %v", fault, storeLostAfter, outage), func(t *testing.T) {
					inWorld(t, func(t *testing.T, w *world) {
						f := w.startFleet(2, true, defaults)
						heal := f.isolate(1)
						time.Sleep(storeLostAfter)
						f.stores[1].Set(fault)
						time.Sleep(outage)
						f.stores[1].Set(storetest.None)
						f.stores[1].Deliver(t.Context())
						time.Sleep(time.Minute)
						heal()

						f.nodes[1] = w.startWith("n3", withStore(f.stores[1]))
						f.nodes[1].EnableFastFailover()
						w.sees(time.Minute, f.nodes, f.nodes)
						time.Sleep(time.Minute)
						f.wantSurvivesBrokenLink()
					})
				})
			}
		}
	}
}

// Node 0 keeps its lease while its link to node 1 is broken. Meanwhile, the requests of node 1 are delayed, and they
// reach the store only when node 0 no longer needs its lease.
func TestADelayedRequestEvictsNoNodeThatHasKeptItsLease(t *testing.T) {
	for _, witnessCrashes := range []bool{false, true} {
		t.Run(fmt.Sprint("the witness crashes: ", witnessCrashes), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				f := w.startFleet(4, true, defaults)
				slow := f.stores[1]
				heal := f.part(f.nodes[:1], f.nodes[1:2])
				time.Sleep(5 * time.Second)
				slow.Set(storetest.Delay)
				time.Sleep(time.Second)
				slow.Set(storetest.None)
				if witnessCrashes {
					f.nodes[1].Kill()
					f.nodes = []*troupe.Node{f.nodes[0], f.nodes[2], f.nodes[3]}
				}
				heal()
				time.Sleep(30 * time.Second)
				w.sees(time.Second, f.nodes, f.nodes)

				if slow.Deliver(t.Context()) == 0 {
					t.Fatal("no request was delayed")
				}
				time.Sleep(time.Minute)
				f.wantSurvivesBrokenLink()
			})
		})
	}
}
