//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

var (
	sessions = entity.InMemory[int]("session")
	occupy   = entity.Method(sessions, "occupy", func(_ *int, _ entity.Ctx, d time.Duration) (entity.None, error) {
		time.Sleep(d)
		return entity.None{}, nil
	})
)

type sessionCluster struct {
	*troupetest.Cluster[*entity.Client[int]]
	t *testing.T
}

// startSessions starts three nodes that all host sessions. With others, they also have a durable type.
func startSessions(t *testing.T, sharding entity.Sharding, db store.Store, others bool) sessionCluster {
	sharding.Shards = 6
	c := sessionCluster{t: t, Cluster: troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) {
		if others {
			if _, err := durable.Join(n); err != nil {
				return nil, err
			}
		}
		return sessions.Join(n, sharding)
	}, func(_ int, cfg *troupe.Config) { cfg.Store = db })}
	time.Sleep(5 * time.Second)
	<-c.occupyAll(0)
	time.Sleep(2 * time.Second)
	return c
}

// occupyAll calls entities of all shards from node 1, and closes the result when all have answered.
func (c sessionCluster) occupyAll(d time.Duration) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		var calls sync.WaitGroup
		for id := range 30 {
			calls.Go(func() {
				if _, err := occupy(ctx, c.App(1), strconv.Itoa(id), d); err != nil {
					c.t.Error(err)
				}
			})
		}
		calls.Wait()
	}()
	return done
}

func hostWaits(n *troupe.Node) []troupe.Wait {
	return slices.DeleteFunc(n.Why().Waits, func(w troupe.Wait) bool { return w.What != observe.WaitHost })
}

// whileOpen calls f every 100 ms of virtual time until done is closed.
func whileOpen(done <-chan struct{}, f func()) {
	for {
		synctest.Wait()
		select {
		case <-done:
			return
		default:
		}
		f()
		time.Sleep(100 * time.Millisecond)
	}
}

func TestWhyNamesASilentHostUntilItsShardsHaveMoved(t *testing.T) {
	for _, lost := range []int{0, 2} { // node 0 is the coordinator
		for _, setup := range []string{"no store", "a store", "beside a durable type"} {
			t.Run(fmt.Sprint("node ", lost, ", ", setup), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var db store.Store
					if setup != "no store" {
						db = store.NewMemory()
					}
					c := startSessions(t, entity.Sharding{}, db, setup == "beside a durable type")
					c.Partition(lost)
					done := c.occupyAll(0)
					time.Sleep(2100 * time.Millisecond) // two heartbeats
					id, caller := c.Node(lost).ID(), c.Node(1)
					if !caller.View().Reachable(id) {
						t.Fatal("the node is already unreachable")
					}
					var missed []string
					afterEviction := 0
					whileOpen(done, func() {
						// The coordinator may learn of the eviction after the caller, which then asks it once more.
						if caller.View().Ended(id) && afterEviction < 3 {
							afterEviction++
							return
						}
						if waits := hostWaits(caller); len(waits) != 1 || !explainsEviction(waits[0], id) {
							missed = append(missed, caller.Why().String())
						}
					})
					if len(missed) > 0 {
						t.Errorf("%d reports lack the silent host; the first is: %s", len(missed), missed[0])
					}
					time.Sleep(2 * time.Second)
					for _, i := range []int{1, 2 - lost} {
						if why := c.Node(i).Why(); len(why.Waits) > 0 {
							t.Errorf("after the move: %s", why)
						}
					}
				})
			})
		}
	}
}

func explainsEviction(w troupe.Wait, silent troupe.ID) bool {
	return w.On[0].Node == silent && strings.Contains(w.Why, "session") && strings.Contains(w.Act, "if it is evicted")
}

func TestWhyExplainsEvictionOnlyForATypeWithACoordinator(t *testing.T) {
	for name, sharding := range map[string]entity.Sharding{"coordinator": {}, "ring": {Ring: &shard.Ring{Lease: 5 * time.Second}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := store.NewMemory()
				c := startSessions(t, sharding, db, false)
				c.Partition(2)
				time.Sleep(2100 * time.Millisecond)
				waits := hostWaits(c.Node(1))
				if len(waits) != 1 || waits[0].On[0].Node != c.Node(2).ID() || strings.Contains(waits[0].Act, "evicted") != (sharding.Ring == nil) {
					t.Errorf("got %+v", waits)
				}
				<-c.occupyAll(0)
				time.Sleep(2 * time.Second)
				if waits := hostWaits(c.Node(1)); len(waits) > 0 {
					t.Errorf("after the move: %+v", waits)
				}
			})
		})
	}
}

func TestWhyNamesNoHostForSlowHandlersOrARollingRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSessions(t, entity.Sharding{}, nil, false)
		wantNone := func() {
			for i := range c.Size() {
				if waits := hostWaits(c.Node(i)); len(waits) > 0 {
					t.Errorf("node %d: %+v", i, waits)
				}
			}
		}
		whileOpen(c.occupyAll(20*time.Second), wantNone)
		restarted := make(chan struct{})
		go func() {
			defer close(restarted)
			for i := range c.Size() {
				if err := c.Restart(i); err != nil {
					t.Error(err)
				}
			}
		}()
		whileOpen(restarted, wantNone)
	})
}
