//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func TestPushesAndPresence(t *testing.T) {
	run := func(t *testing.T, a *chat, first, second *entity.Client[room]) {
		var guests []*guest
		for i, name := range []player{"ann", "bob", "bob"} {
			guests = append(guests, a.listen([]*entity.Client[room]{first, second, second}[i], name))
			guests[i].expect(0)
		}
		for _, to := range [][]string{nil, {"bob", "bob"}, {}, {"carl", ""}, {"ann"}} {
			_, err := a.say(t.Context(), first, "a", saying{To: to})
			equal(t, err, nil)
		}
		guests[0].expect(0, 1, 5)
		guests[1].expect(0, 1, 2)
		guests[1].leave()
		time.Sleep(5 * time.Minute)
		guests[2].expect(0, 1, 2)
		equal(t, a.history(), "ann,ann bob,ann bob bob,ann bob")
		equal(t, a.activations.Load(), 1)
	}
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.start(entity.Sharding{Idle: 5 * time.Second})
		run(t, a, a.App(0), a.App(1))
		equal(t, a.meter(1).Connections.Load(), 1)
		contains(t, a.App(0).Region().Why(t.Context(), "a").String(), "this entity's connections: 2 (1 through")
	})
	keptAndStored(t, func(t *testing.T, a *chat) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, err := a.typ.In(sandbox)
		equal(t, err, nil)
		run(t, a, client, client)
		carl := a.listen(client, "carl")
		carl.expect(0)
		sandbox.Restart()
		carl.expect(0, 0)
		got, err := a.show(t.Context(), client, "a", entity.None{})
		equal(t, fmt.Sprint(got.Present, err), "ann bob carl<nil>")
	})
}

func TestPushFollowsItsCommit(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, storedRooms())
		late := entity.Method(a.typ, "late", func(_ *room, c entity.Ctx, n int) (int, error) {
			time.AfterFunc(time.Millisecond, func() { a.said(c, line{N: n}) })
			return n, nil
		})
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		_, err := a.say(t.Context(), a.App(0), "a", saying{Fails: true})
		equal(t, errors.Is(err, errRefused), true)
		_, err = a.say(t.Context(), a.App(0), "a", saying{Pad: 64 << 10})
		equal(t, errors.Is(err, persist.ErrTooLarge), true)
		_, err = late(t.Context(), a.App(0), "a", 9)
		equal(t, err, nil)

		keyed := entity.WithKey(t.Context(), "k")
		a.db.commits.Set(storetest.LoseRequest)
		time.AfterFunc(time.Second, func() { a.db.commits.Set(storetest.None) })
		equal(t, a.say.Tell(keyed, a.App(0), "a", saying{}), nil)
		ann.expect(0)
		time.Sleep(2 * time.Second)
		ann.expect(0, 1)
		got, err := a.say(keyed, a.App(1), "a", saying{})
		equal(t, fmt.Sprint(got, err), "1 <nil>")
		ann.expect(0, 1)
		equal(t, a.meter(2).DroppedPushes.Load(), 1)
	})
}

const evictedWithin = 4 * time.Second

func TestPresenceDropsACrashedNode(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.start(entity.Sharding{})
		ann, bob := a.join(0, "ann"), a.join(1, "bob")
		a.Kill(1)
		time.Sleep(evictedWithin + 2*time.Second)
		equal(t, a.history(), "ann,ann bob,ann")
		ann.expect(0)
		equal(t, <-bob.ended != nil, true)
	})
}

func TestConnectionsSurviveTheirEntity(t *testing.T) {
	for name, fail := range map[string]func(*chat){
		"crash": func(a *chat) { a.Kill(2); time.Sleep(evictedWithin - time.Second) },
		"panic": func(a *chat) { equal(a.t, a.say.Tell(a.t.Context(), a.App(0), "a", saying{Panic: true}), nil) },
	} {
		t.Run(name, func(t *testing.T) {
			keptAndStored(t, func(t *testing.T, a *chat) {
				a.start(entity.Sharding{})
				ann, bob := a.join(1, "ann"), a.join(0, "bob")
				time.Sleep(time.Second)
				fail(a)
				time.Sleep(3 * time.Second)
				equal(t, a.ticks.Load(), 2)
				got, err := a.show(t.Context(), a.App(0), "a", entity.None{})
				equal(t, fmt.Sprint(got.Present, err), "ann bob<nil>")
				a.mustSay(0, saying{})
				ann.expect(0, 0, 1)
				bob.expect(0, 0, 1)
				equal(t, a.meter(0).Resets.Load(), 1)
			})
		})
	}
}

func TestStoredPresenceIsClearedAfterCrashes(t *testing.T) {
	for _, killed := range [][]int{{2}, {0, 1, 2}} {
		bubble(t, killed, func(t *testing.T) {
			a := newChat(t, storedRooms())
			a.start(entity.Sharding{})
			a.join(2, "ann")
			for _, i := range killed {
				a.Kill(i)
			}
			if len(killed) == 3 {
				equal(t, a.Restart(0), nil)
			}
			time.Sleep(10 * time.Second)
			equal(t, a.history(), "ann,")
			time.Sleep(11 * time.Minute) // without a marker, no scan starts it again
			equal(t, a.activations.Load(), 2)
		})
	}
}

func TestPresenceMarkerIsNoProblemForANewNode(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, storedRooms())
		a.start(entity.Sharding{})
		a.join(0, "ann")
		equal(t, a.Leave(1), nil)
		equal(t, a.Restart(1), nil)
		time.Sleep(time.Minute)
		equal(t, waitsOf(a.Node(1), inbox.WaitStoredWork), "")
	})
}

func TestSlowListenerGetsAResetAndDelaysNoOther(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, keptRooms())
		a.start(entity.Sharding{})
		ann, bob := a.join(0, "ann"), a.join(0, "bob")
		bob.paused.Store(int64(5 * time.Second))
		for range 100 {
			a.mustSay(2, saying{Pad: 50_000})
			time.Sleep(5 * time.Millisecond)
		}
		ann.expect(upTo(100)...)
		time.Sleep(5 * time.Second)
		bob.expect(append([]int{0, 1, 0}, upTo(100)[82:]...)...)
		equal(t, a.meter(0).DroppedPushes.Load(), 80)
	})
}

func TestNewConnectionsWaitForAFailingPresenceFunction(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		a.refusing.Store(true)
		bob, carl := a.join(0, "bob"), a.join(1, "carl")
		a.mustSay(0, saying{})
		carl.leave()
		time.Sleep(6 * time.Second)
		ann.expect(0, 1)
		bob.expect()
		contains(t, fmt.Sprint(a.Node(2).Why()), "cannot take their presence list")
		a.refusing.Store(false)
		time.Sleep(time.Second)
		bob.expect(0, 1)
		equal(t, a.history(), "ann,ann bob")
		equal(t, strings.Contains(fmt.Sprint(a.Node(2).Why()), "presence"), false)
	})
}

func TestDeletionEndsConnectionsAndTheIDIsReused(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		erase := entity.Method(a.typ, "erase", func(_ *room, c entity.Ctx, n int) (int, error) {
			a.said(c, line{N: n})
			c.Delete()
			return n, nil
		})
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		_, err := erase(t.Context(), a.App(1), "a", 9)
		equal(t, err, nil)
		equal(t, <-ann.ended, nil)
		ann.expect(0, 9)
		equal(t, fmt.Sprint(a.history(), a.activations.Load(), a.cleanups.Load(), a.ticks.Load()), "ann1 1 0")
		bob := a.join(0, "bob")
		a.mustSay(0, saying{})
		bob.expect(0, 1)
		equal(t, fmt.Sprint(a.history(), a.activations.Load(), a.ticks.Load()), "ann,bob2 1")
	})
}

func TestEvictionOfADurableEntityCausesNoReset(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, storedRooms())
		a.start(entity.Sharding{Limit: 1})
		ann := a.join(0, "ann")
		time.Sleep(time.Second)
		_, err := a.say(t.Context(), a.App(0), "other", saying{})
		equal(t, err, nil)
		time.Sleep(5 * time.Second)
		equal(t, a.cleanups.Load(), 1)
		a.mustSay(0, saying{})
		ann.expect(0, 1)
	})
}

func TestConnectionsOfAnEntityAreLimited(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		typ := entity.InMemory[room]("room")
		a := &chat{t: t, typ: typ, db: newApp(t, false).db, said: entity.Push[line](typ, "said")}
		a.start(entity.Sharding{})
		var last *guest
		for i := range 10_000 {
			last = a.listen(a.App(i%2), "ann")
		}
		last.expect(0)
		equal(t, errors.Is(<-a.join(0, "bob").ended, actor.ErrFull), true)
		last.leave()
		time.Sleep(time.Second)
		a.join(0, "bob").expect(0)
	})
}

func TestFailingActivationRunsNoMethod(t *testing.T) {
	for name, typ := range map[string]*entity.Type[room]{"refused": keptRooms(), "must not change stored state": storedRooms()} {
		bubble(t, name, func(t *testing.T) {
			var mended atomic.Bool
			entity.OnActivate(typ, func(r *room, _ entity.Ctx) (func(), error) {
				if mended.Load() {
					return nil, nil
				}
				r.Count = 7
				return nil, map[string]error{"refused": errRefused}[name]
			})
			count := entity.Method(typ, "count", func(r *room, _ entity.Ctx, by int) (int, error) {
				r.Count += by
				return r.Count, nil
			})
			a := &chat{t: t, typ: typ, db: newApp(t, false).db}
			a.start(entity.Sharding{})
			_, err := count(t.Context(), a.App(0), "a", 1)
			contains(t, fmt.Sprint(err), name)
			equal(t, entity.OutcomeOf(err), entity.NotHandled)
			equal(t, count.Tell(t.Context(), a.App(0), "a", 10), nil)
			time.Sleep(time.Second)
			mended.Store(true)
			got, err := count(t.Context(), a.App(0), "a", 1)
			equal(t, fmt.Sprint(got, err), "11 <nil>")
		})
	}
}

func TestInvalidLiveDeclarations(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := entity.Stored[room]("stored", entity.KeepOnMove()).In(sandbox)
	contains(t, fmt.Sprint(err), "KeepOnMove is for InMemory")
	_, err = entity.InMemory[chan int]("channel", entity.KeepOnMove()).In(sandbox)
	contains(t, fmt.Sprint(err), "KeepOnMove")
	twice := newChat(t, newChat(t, keptRooms()).typ)
	_, err = twice.typ.In(sandbox)
	for _, part := range []string{`push "said"`, "OnActivate", "OnPresence"} {
		contains(t, fmt.Sprint(err), part)
	}
}

func TestWatchOfAnInMemoryEntity(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		typ := entity.InMemory[int]("counter")
		set := entity.Method(typ, "set", func(n *int, c entity.Ctx, to int) (int, error) {
			*n = to
			if to < 0 {
				c.Delete()
			}
			return 1 / to, nil
		})
		get := entity.View(typ, "get", func(n *int, _ entity.None) (int, error) { return *n, nil })
		cluster := troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n, entity.Sharding{Shards: 1}) })
		moveRoom(t, cluster.App(2), cluster.Node(2))
		send := func(n int) { equal(t, set.Tell(t.Context(), cluster.App(0), "a", n), nil) }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // Without a store, a crash takes up to 25 s.
		defer cancel()
		next, stop := iter.Pull2(get.Watch(ctx, cluster.App(0), "a", entity.None{}, 1<<62))
		defer stop()
		expect := func(value int, deleted bool) {
			t.Helper()
			u, err, _ := next()
			equal(t, fmt.Sprint(u.Value, u.Deleted, err), fmt.Sprint(value, deleted, nil))
		}
		send(3)
		expect(3, false)
		time.AfterFunc(time.Second, func() { cluster.Kill(2) })
		expect(0, false)
		for _, n := range []int{4, 0, 5, -1} { // 0 panics
			time.AfterFunc(time.Second, func() { send(n) })
			expect(max(n, 0), n < 0)
		}
	})
}

// Between two resets a connection's pushes are consecutive, and in the end the list is exact.
func TestConnectionsUnderRandomFaults(t *testing.T) {
	seeds := uint64(10)
	if tier.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			keptAndStored(t, func(t *testing.T, a *chat) { playFaults(t, a, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func playFaults(t *testing.T, a *chat, random *rand.Rand) {
	a.start(entity.Sharding{})
	guests := map[string]*guest{"stays": a.join(0, "stays")}
	for step := range 120 {
		node, client := random.IntN(3), a.App(0)
		switch n := random.IntN(40); {
		case n < 8:
			guests[fmt.Sprint(step)] = a.listen(a.App(node), player(fmt.Sprint(step)))
		case n < 16:
			if g := guests[fmt.Sprint(random.IntN(step+1))]; g != nil {
				g.leave()
			}
		case n < 20:
			_ = client.Region().Move(t.Context(), client.Region().ShardOf("a"), a.Address(node)) // it may be moving already
		case n == 20:
			equal(t, a.say.Tell(t.Context(), client, "a", saying{Panic: true}), nil)
		case n == 21 && node > 0:
			a.Kill(node)
			equal(t, a.Restart(node), nil)
		case n == 22 && node > 0:
			equal(t, a.Leave(node), nil)
			equal(t, a.Restart(node), nil)
		case n == 23:
			a.Partition(node)
			time.Sleep(time.Second)
			a.Heal()
		}
		equal(t, a.say.Tell(t.Context(), client, "a", saying{}), nil)
		time.Sleep(time.Duration(random.IntN(3)) * 20 * time.Millisecond)
	}
	time.Sleep(30 * time.Second)
	listed := slices.Sorted(strings.FieldsSeq(a.list()))
	last, err := a.say(t.Context(), a.App(0), "a", saying{})
	equal(t, err, nil)
	time.Sleep(time.Second)
	var open []string
	for name, g := range guests {
		heard := g.heard()
		for i := 1; i < len(heard); i++ {
			if heard[i] != 0 && heard[i-1] != 0 && heard[i] != heard[i-1]+1 {
				t.Errorf("guest %s has got %d after %d", name, heard[i], heard[i-1])
			}
		}
		if len(g.ended) == 0 {
			open = append(open, name)
			equal(t, fmt.Sprint(heard[max(len(heard)-1, 0):]), fmt.Sprint([]int{last}))
		}
	}
	slices.Sort(open)
	equal(t, fmt.Sprint(listed), fmt.Sprint(open))
}
