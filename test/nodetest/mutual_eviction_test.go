//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// lateRenewals delays a node's requests for its own liveness lease, so that its witnesses' requests overtake them.
type lateRenewals struct{ *storetest.Faulty }

func (s lateRenewals) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	isOwnLease := name == "troupe/alive/"+owner
	if isOwnLease && !wake.Sleep(ctx, 300*time.Millisecond) {
		return store.Holding{}, store.ErrUnknown
	}
	return s.Faulty.Acquire(ctx, name, owner, ttl)
}

// Each half of a partitioned cluster admits a joiner that the other half does not know. A store outage then lets all
// liveness leases expire, and the halves evict each other. If both went on to promote their joiners, those would never meet.
func TestHalvesThatEvictEachOtherLeaveAtMostOneCluster(t *testing.T) {
	for _, size := range []int{2, 4} {
		for lateNodes := 1; lateNodes <= size; lateNodes++ {
			for _, outageAfter := range []time.Duration{4 * time.Second, 5 * time.Second, 6 * time.Second} {
				t.Run(fmt.Sprintf("%d of %d nodes renew late after an outage at %v", lateNodes, size, outageAfter), func(t *testing.T) {
					inWorld(t, func(t *testing.T, w *world) {
						started := 0
						f := w.startFleet(size, true, func(c *troupe.Config) {
							started++
							if started <= lateNodes {
								c.Store = lateRenewals{c.Store.(*storetest.Faulty)}
							}
						})
						nodes, heal := f.halveWithJoiners()
						time.Sleep(outageAfter)
						f.loseRequestsFor(4 * time.Second)
						time.Sleep(time.Minute)
						heal()

						survivors := w.lives(2*time.Minute, nodes)
						w.sees(time.Second, survivors, survivors)
					})
				})
			}
		}
	}
}

// halveWithJoiners partitions the fleet, and adds to each half a new node that reaches only that half.
func (f *fleet) halveWithJoiners() (nodes []*troupe.Node, heal func()) {
	halves := slices.Collect(slices.Chunk(f.nodes, len(f.nodes)/2))
	for i := range halves {
		joiner := f.startWith(fmt.Sprint("joiner", i), withStore(f.stores[0]))
		joiner.EnableFastFailover()
		halves[i] = append(halves[i], joiner)
		heal = f.part(halves[0], halves[1])
	}
	return slices.Concat(halves...), heal
}

func (f *fleet) loseRequestsFor(d time.Duration) {
	for _, s := range f.stores {
		s.Set(storetest.LoseRequest)
	}
	time.Sleep(d)
	for _, s := range f.stores {
		s.Set(storetest.None)
	}
}
