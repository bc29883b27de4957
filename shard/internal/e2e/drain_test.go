//go:build full || acceptance

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
)

func TestARingNodeMovesOnlyItsOwnShardsOnASlowStore(t *testing.T) {
	leave := func(f *fleet) error { return f.Leave(1) }
	drain := func(f *fleet) error { return shard.Drain(f.t.Context(), f.Node(0), f.Node(1).ID()) }
	for name, c := range map[string]struct {
		give, renewal time.Duration
		change        func(*fleet) error
	}{
		"leave, slow release": {give: 300 * time.Millisecond, change: leave},
		"leave, slow renewal": {renewal: 300 * time.Millisecond, change: leave},
		"drain, slow release": {give: 300 * time.Millisecond, change: drain},
		"drain, slow renewal": {renewal: 300 * time.Millisecond, change: drain},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := store.NewMemory()
				stores := []*slowLocks{{Memory: db}, {Memory: db}, {Memory: db}}
				f := newFleet(t, 3, entity.Sharding{Ring: &shard.Ring{}}, func(i int) store.Store { return stores[i] })
				stop := f.traffic()
				time.Sleep(time.Second)
				own := f.hosted(1)
				f.forget()
				stores[1].giveTakes.Store(int64(c.give))
				stores[1].renewalTakes.Store(int64(c.renewal))
				must(t, c.change(f))
				time.Sleep(10 * time.Second)
				stop()
				starts := f.forget()
				for id, hosts := range starts {
					if len(hosts) > 1 || !slices.Contains(own, id) {
						t.Errorf("device %s has started on %v; the node had %v", id, hosts, own)
					}
				}
				if len(starts) != len(own) || f.cancelled.Load() > 0 {
					t.Errorf("%d of %d devices have moved, and %d handlers were cancelled", len(starts), len(own), f.cancelled.Load())
				}
			})
		})
	}
}

func TestANodeThatIsResumedWhileItRegistersGetsItsShare(t *testing.T) {
	for resumeAfter := time.Duration(0); resumeAfter < time.Second; resumeAfter += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 3, entity.Sharding{}, nil)
			f.callAll()
			must(t, shard.Drain(t.Context(), f.Node(2), f.Node(2).ID()))
			time.Sleep(5 * time.Second)
			f.Network().Delay(f.Address(1), f.Address(2), 300*time.Millisecond)
			left := make(chan error)
			go func() { left <- f.Leave(0) }()
			time.Sleep(resumeAfter)
			must(t, shard.Resume(t.Context(), f.Node(2), f.Node(2).ID()))
			must(t, <-left)
			time.Sleep(3 * time.Minute)
			if got := len(f.hosted(2)); got != fleetShards/2 {
				t.Errorf("resumed after %v, it has %d shards", resumeAfter, got)
			}
		})
	}
}

func TestDrainingAnEmptyNodeStopsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, entity.Sharding{}, nil)
		must(t, f.Leave(3))
		f.callAll()
		must(t, f.Restart(3))
		time.Sleep(time.Second)
		must(t, shard.Drain(t.Context(), f.Node(0), f.Node(3).ID()))
		time.Sleep(time.Second)
		f.forget()
		if err := f.move("0", 3); !errors.Is(err, shard.ErrUnfit) {
			t.Errorf("a move to the drained node returns %v, want ErrUnfit", err)
		}
		time.Sleep(time.Minute)
		f.callAll()
		if starts := f.forget(); len(starts) > 0 {
			t.Errorf("devices have restarted: %v", starts)
		}
	})
}

func TestAnAbandonedReleaseLeavesNoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, entity.Sharding{Ring: &shard.Ring{}}, shared(store.NewMemory()))
		stop := f.traffic()
		f.Network().Delay(f.Address(2), f.Address(0), 6*time.Second)
		must(t, f.App(0).Region().Release(t.Context(), f.hosted(0)[0]))
		time.Sleep(100 * time.Millisecond)
		f.Network().Delay(f.Address(2), f.Address(0), 0)
		time.Sleep(time.Minute)
		if troubles := f.App(0).Region().OverdueWaits(); len(troubles) > 0 {
			t.Errorf("the node still waits: %v", troubles)
		}
		stop()
	})
}

func TestAMisspeltRoleIsNamed(t *testing.T) {
	for _, ring := range []*shard.Ring{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, entity.Sharding{Role: "billing", Ring: ring}, shared(store.NewMemory()))
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if _, err := f.work(ctx, f.App(0), "1", 0); err == nil {
				t.Fatal("a device answers, although no node has the role")
			}
			why := fmt.Sprint(f.App(0).Region().Why(t.Context(), "1"))
			refusal := fmt.Sprint(f.App(0).Region().Release(t.Context(), "1"))
			if !strings.Contains(why, `role "billing"`) || !strings.Contains(refusal, `role "billing"`) {
				t.Errorf("the role is not named in %q or in %q", why, refusal)
			}
		})
	}
}

// An operator may drain a node because it has lost its database. It then cannot announce the drain.
func TestARingNodeThatCannotRenewItsLeaseStillDrainsGracefully(t *testing.T) {
	for _, lease := range []time.Duration{time.Second, 3 * time.Second, 20 * time.Second} {
		for drainAfter := time.Duration(0); drainAfter < lease/2; drainAfter += lease / 10 {
			synctest.Test(t, func(t *testing.T) {
				db := store.NewMemory()
				stores := []*slowLocks{{Memory: db}, {Memory: db}, {Memory: db}}
				f := newFleet(t, 3, entity.Sharding{Ring: &shard.Ring{Lease: lease}}, func(i int) store.Store { return stores[i] })
				f.callAll()
				stop := f.traffic()
				stores[1].renewalTakes.Store(int64(lease))
				time.Sleep(drainAfter)
				must(t, shard.Drain(t.Context(), f.Node(0), f.Node(1).ID()))
				time.Sleep(2 * lease)
				stop()
				if left, cancelled := f.hosted(1), f.cancelled.Load(); len(left) > 0 || cancelled > 0 {
					t.Errorf("lease %v, drain after %v: %d shards remain, and %d handlers were cancelled", lease, drainAfter, len(left), cancelled)
				}
				stores[1].renewalTakes.Store(0)
				time.Sleep(2 * lease)
			})
		}
	}
}
