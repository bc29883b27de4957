//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A mixed is a cluster of five nodes with a store, in which each test chooses the nodes that have a type.
// Nodes 3 and 4 have the role "worker".
type mixed struct {
	*troupetest.Cluster[any]
	t *testing.T
}

func inMixed(t *testing.T, test func(mixed), options ...troupetest.Option) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		test(mixed{t: t, Cluster: troupetest.New[any](t, 5, nil, append(options, func(i int, cfg *troupe.Config) {
			cfg.Store = db
			if i >= 3 {
				cfg.Roles = []string{"worker"}
			}
		})...)})
	})
}

func (c mixed) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// upgrade gives node i a release.
func (c mixed) upgrade(i int, r release) round {
	c.t.Helper()
	use, err := r(c.Node(i), true)
	c.check(err)
	return use
}

// within runs a round with a deadline in virtual time.
func (c mixed) within(d time.Duration, use round) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	if err := use(ctx); err != nil {
		c.t.Error(err)
	}
}

// during repeats a round until f has returned, and once more.
func (c mixed) during(d time.Duration, use round, f func()) {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	whileOpen(done, func() { c.within(d, use) })
	c.within(d, use)
}

// leave has several nodes leave at the same time.
func (c mixed) leave(nodes ...int) {
	var all sync.WaitGroup
	for _, i := range nodes {
		all.Go(func() {
			if err := c.Leave(i); err != nil {
				c.t.Error(err)
			}
		})
	}
	all.Wait()
}

func TestOnlyNodeWithATypeIsReadyAndServesIt(t *testing.T) {
	eachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		inMixed(t, func(c mixed) {
			c.check(c.Restart(0))
			use := c.upgrade(0, addedType(sharding))
			handler, err := manage.Handler(c.Node(0), manage.Options{})
			c.check(err)
			c.within(2*time.Second, use)
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/ready", nil))
			if text := strings.TrimSpace(answer.Body.String()); answer.Code != http.StatusOK || text != "OK" {
				c.t.Errorf("/ready: %d %s", answer.Code, text)
			}
		})
	})
}

// The next oldest member lacks the type. The leaving node calls entities whose shards have no home yet.
func TestLeavingCoordinatorCanCallItsType(t *testing.T) {
	eachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		inMixed(t, func(c mixed) {
			r := addedType(sharding)
			leaving, staying := c.upgrade(1, r), c.upgrade(4, r)
			time.Sleep(3 * time.Second)
			c.check(c.Node(1).OnLeave("last calls", leaving))
			c.leave(1)
			c.within(2*time.Second, staying)
		})
	})
}

func TestFirstCallsDoNotWaitForALeavingCoordinatorsRemoval(t *testing.T) {
	inMixed(t, func(c mixed) {
		var client *entity.Client[int]
		for _, i := range []int{1, 3, 4} {
			var err error
			client, err = volatile.Join(c.Node(i), entity.Sharding{Shards: 1000})
			c.check(err)
		}
		time.Sleep(3 * time.Second)
		c.check(c.Node(1).AfterHandoff("slow", func(context.Context) error { time.Sleep(1900 * time.Millisecond); return nil }))
		id := 0
		c.during(1500*time.Millisecond, func(ctx context.Context) error {
			id++
			_, err := addVolatile(ctx, client, strconv.Itoa(id), 1)
			return err
		}, func() { c.leave(1) })
	})
}

// eachRelease runs a test with an entity type of each placement and with a singleton.
func eachRelease(t *testing.T, test func(mixed, release)) {
	eachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		inMixed(t, func(c mixed) { test(c, addedType(sharding)) })
	})
	t.Run("singleton", func(t *testing.T) { inMixed(t, func(c mixed) { test(c, addedSingleton(false)) }) })
}

func TestOlderNodesThatAddATypeLateTakeOverUnderLoad(t *testing.T) {
	eachRelease(t, func(c mixed, r release) {
		youngest := c.upgrade(4, r)
		for _, i := range []int{2, 0} {
			var older round
			c.during(roundWithin, youngest, func() {
				time.Sleep(time.Second)
				older = c.upgrade(i, r)
				time.Sleep(time.Second)
			})
			c.within(roundWithin, older)
		}
		c.during(roundWithin, youngest, func() { c.leave(0) })
	})
}

func TestSeveralCoordinatorsLeaveAtOnce(t *testing.T) {
	eachRelease(t, func(c mixed, r release) {
		c.within(roundWithin, c.upgrade(1, r))
		c.within(roundWithin, c.upgrade(2, r))
		c.during(roundWithin, c.upgrade(4, r), func() { c.leave(0, 1, 2) })
	})
}

func TestCrashedCoordinatorReturnsAtItsAddressWithoutTheType(t *testing.T) {
	eachRelease(t, func(c mixed, r release) {
		c.within(roundWithin, c.upgrade(1, r))
		survivor := c.upgrade(3, r)
		c.within(roundWithin, survivor)
		c.Kill(1)
		c.check(c.Restart(1))
		c.within(entity.DefaultTimeout, survivor)
	})
}

// Callers without the role start first, and their calls and durable messages wait for a host.
func TestCallsWaitForTheFirstNodeWithTheRole(t *testing.T) {
	eachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		sharding.Role = "worker"
		inMixed(t, func(c mixed) {
			caller, err := durable.Join(c.Node(0), sharding)
			c.check(err)
			c.check(addDurable.SendDurable(c.t.Context(), caller, "stored", 1))
			time.AfterFunc(3*time.Second, func() {
				if _, err := durable.Join(c.Node(4), sharding); err != nil { // node 3 is older, and lacks the type
					c.t.Error(err)
				}
			})
			c.within(3*time.Second+roundWithin, func(ctx context.Context) error {
				_, err := addDurable(ctx, caller, "called", 1)
				return err
			})
			time.Sleep(roundWithin)
			late, err := durable.Join(c.Node(1), sharding)
			c.check(err)
			c.within(2*time.Second, func(ctx context.Context) error {
				if got, err := addDurable(ctx, late, "stored", 0); got != 1 || err != nil {
					return fmt.Errorf("the durable message was applied %d times; error: %w", got, err)
				}
				return nil
			})
		})
	})
}

func TestTypeThatNoHostHasJoinedIsExplained(t *testing.T) {
	inMixed(t, func(c mixed) {
		caller, err := volatile.Join(c.Node(0), entity.Sharding{Role: "worker"})
		c.check(err)
		_, err = addVolatile(c.t.Context(), caller.WithTimeout(time.Minute), "a", 1)
		explains := func(w troupe.Wait) bool {
			return strings.Contains(w.String(), "has not joined the type") && strings.Contains(w.Act, "start a node that hosts the type")
		}
		time.Sleep(10 * time.Second)
		if waits := extension.Open(manage.Options{}).Waits(c.Node(0)); err == nil || !slices.ContainsFunc(waits, explains) {
			c.t.Errorf("error: %v; waits: %v", err, waits)
		}
	})
}

// Fewer than MinMembers remain after the crashes.
func TestRememberedEntitiesRestartAfterTwoCoordinatorsCrash(t *testing.T) {
	inMixed(t, func(c mixed) {
		var running atomic.Int64
		typ := shard.Type[countInstances]{
			Name: "remembered", Shards: 6, Remember: true, Protocol: wire.MustProtocol[countInstances](wire.Request("count", countInstances{})),
			Start: func(a *actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
				running.Add(1)
				a.Cleanup(func() { running.Add(-1) })
				return func(a *actor.Ctx[countInstances], m countInstances) error { return m.Reply.Send(a, 0) }, nil
			},
		}
		for _, i := range []int{1, 2, 4} {
			entities, err := shard.Join(c.Node(i), typ)
			c.check(err)
			for id := range 10 {
				_, err := actor.Ask(c.t.Context(), entities.Ref(fmt.Sprint(i, "-", id)), countInstances{})
				c.check(err)
			}
		}
		for _, i := range []int{1, 2} {
			c.Kill(i)
			time.Sleep(removedWithin + roundWithin)
			if got := running.Load(); got != 30 {
				c.t.Errorf("%d of 30 entities run after node %d has crashed", got, i)
			}
		}
	}, func(_ int, cfg *troupe.Config) { cfg.MinMembers = 4 })
}

func TestSingletonOfARoleMovesToTheOtherNodeWithIt(t *testing.T) {
	inMixed(t, func(c mixed) {
		typ := singleton.Type[countInstances]{
			Name: "worker", Role: "worker", Protocol: wire.MustProtocol[countInstances](wire.Request("count", countInstances{})),
			Start: func(*actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
				return func(a *actor.Ctx[countInstances], m countInstances) error { return m.Reply.Send(a, 1) }, nil
			},
		}
		proxy, err0 := singleton.Join(c.Node(0), typ)
		_, err3 := singleton.Join(c.Node(3), typ)
		_, err4 := singleton.Join(c.Node(4), typ)
		c.check(errors.Join(err0, err3, err4))
		ask := func(ctx context.Context) error {
			_, err := actor.Ask(ctx, proxy.Ref(), countInstances{})
			return err
		}
		c.within(roundWithin, ask)
		c.Kill(3)
		time.Sleep(removedWithin) // delivery is at most once
		c.within(roundWithin, ask)
	})
}

// removedWithin covers the failure detector, the resolver and the downing margin.
const removedWithin = 45 * time.Second
