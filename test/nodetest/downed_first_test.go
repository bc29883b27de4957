//go:build full || acceptance

package nodetest

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// The first nodes lose the network and the store, and get the store back once their shards have moved.
// Each limit is shorter than the downing margin would allow.
func TestShardsOfADownedSilentNodeSkipTheMargin(t *testing.T) {
	for name, tt := range map[string]struct {
		size, silent  int
		byHand        bool
		outage, limit time.Duration
	}{
		"one of two":                    {size: 2, silent: 1, byHand: true, limit: 10 * time.Second},
		"two of seven":                  {size: 7, silent: 2, byHand: true, limit: 13 * time.Second},
		"two of three, by the resolver": {size: 3, silent: 2, limit: 20 * time.Second},
		"outage ends before removal":    {size: 3, silent: 1, byHand: true, outage: 3 * time.Second, limit: 10 * time.Second},
		"outage ends after removal":     {size: 3, silent: 1, byHand: true, outage: 9 * time.Second, limit: 14 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				f := w.startFleet(tt.size, defaults)
				silent, others := f.nodes[:tt.silent], f.nodes[tt.silent:]
				setFault(f.stores, storetest.Hang)
				f.part(silent, others)
				if tt.byHand {
					downByHand(t, others[0], silent)
				}
				time.Sleep(tt.outage)
				setFault(f.stores[tt.silent:], storetest.None)
				took := tt.outage + f.callDurable(tt.silent) + f.callVolatile(tt.silent)
				if took > tt.limit {
					t.Fatalf("recovered in %v, want at most %v", took, tt.limit)
				}
				if slices.ContainsFunc(silent, mayAct) {
					t.Error("a silent node may still act after its shards have moved")
				}

				setFault(f.stores, storetest.None)
				time.Sleep(10 * time.Second)
				for _, n := range silent {
					if !errors.Is(n.Err(), troupe.ErrDowned) {
						t.Errorf("a silent node ended with %v, want ErrDowned", n.Err())
					}
				}
				w.sees(time.Second, others, others)
				w.wantPaused(false, others)
			})
		})
	}
}

func mayAct(n *troupe.Node) bool { return n.Err() == nil && !n.Paused() }

func setFault(stores []*storetest.Faulty, fault storetest.Fault) {
	for _, s := range stores {
		s.Set(fault)
	}
}

func downByHand(t *testing.T, through *troupe.Node, nodes []*troupe.Node) {
	t.Helper()
	for _, n := range nodes {
		down := through.Down
		if through.Paused() {
			down = through.ForceDown
		}
		if err := down(t.Context(), n.ID().Address); err != nil {
			t.Fatal(err)
		}
	}
}

// The survivors have nobody left to down, so their resolver writes no verdict. The downed nodes must not write theirs.
func TestAPartitionedNodeThatIsDownedByHandStops(t *testing.T) {
	for name, tt := range map[string]struct {
		size, downed  int
		after, outage time.Duration
	}{
		"one of three":                 {size: 3, downed: 1},
		"one of two, once unreachable": {size: 2, downed: 1, after: 6 * time.Second},
		"the larger side":              {size: 5, downed: 3},
		"in an outage of the store":    {size: 3, downed: 1, after: 5 * time.Second, outage: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				f := w.startFleet(tt.size, defaults)
				downed, others := f.nodes[:tt.downed], f.nodes[tt.downed:]
				if tt.outage > 0 {
					setFault(f.stores, storetest.Hang)
				}
				f.part(downed, others)
				time.Sleep(tt.after)
				downByHand(t, others[0], downed)
				time.Sleep(tt.outage)
				setFault(f.stores[tt.downed:], storetest.None)
				// In the worst case, a downed node's read has just missed the verdict.
				time.AfterFunc(time.Millisecond, func() { setFault(f.stores[:tt.downed], storetest.None) })
				f.callDurable(tt.downed)
				f.callVolatile(tt.downed)
				if slices.ContainsFunc(downed, mayAct) {
					t.Error("a downed node may still act after its shards have moved")
				}
				// An evicted node is paused when its shards move. It reads the log within a second, and then tries
				// for two seconds to flush its links. So it can end at the very instant at which the sleep does.
				time.Sleep(3 * time.Second)
				synctest.Wait()
				for _, n := range downed {
					if !errors.Is(n.Err(), troupe.ErrDowned) {
						t.Errorf("after its shards have moved, a downed node has the error %v, want ErrDowned", n.Err())
					}
				}
				time.Sleep(time.Minute)
				w.sees(time.Second, others, others)
				w.wantPaused(false, others)
			})
		})
	}
}

func TestADownByHandLeavesTheLeaseToTheResolver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(5, defaults)
		smaller, larger := f.nodes[:2], f.nodes[2:]
		f.part(smaller, larger)
		downByHand(t, larger[2], smaller[1:])
		w.sees(time.Minute, larger, larger)
	})
}

// The larger side cannot read its records when it begins to request the lease, and waits for the store.
func TestADownedSideStopsWhenItsStoreReturns(t *testing.T) {
	for name, fault := range map[string]storetest.Fault{"hangs": storetest.Hang, "fails": storetest.LoseRequest} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				db := store.NewMemory()
				far := storetest.NewFaulty(db)
				nodes := w.startOn(far, far, far, db, db)
				downed, others := nodes[:3], nodes[3:]
				far.Set(fault)
				w.part(downed, others)
				downByHand(t, others[0], downed)
				time.Sleep(40 * time.Second)
				w.wantPaused(true, downed)

				far.Set(storetest.None)
				if got := w.lives(20*time.Second, nodes); !slices.Equal(got, others) {
					t.Errorf("%d nodes survive, want the two that were not downed", len(got))
				}
				w.wantPaused(false, others)
			})
		})
	}
}
