//go:build full || acceptance

package entity_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
)

func TestMovesKeepStatePushesAndPresence(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.start(entity.Sharding{})
		ann, bob := a.join(0, "ann"), a.join(1, "bob")
		var work sync.WaitGroup
		for caller := range 10 {
			work.Go(func() {
				for range 500 {
					a.mustSay(caller%2, saying{})
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		for i := range 21 {
			a.moveTo(i % 3)
		}
		equal(t, a.Leave(2), nil)
		work.Wait()
		ann.expect(upTo(5000)...)
		bob.expect(upTo(5000)...)
		equal(t, a.history(), "ann,ann bob")
		equal(t, a.activations.Load(), 23)
		equal(t, a.cleanups.Load(), 22)
	})
}

func TestRollingRestartOfARingKeepsStateAndPushes(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[room], error) {
			return a.typ.Join(n, entity.Sharding{Shards: 4, Role: "host", Ring: new(shard.Ring)})
		}, func(i int, c *troupe.Config) {
			c.Store = a.db
			if i > 0 {
				c.Roles = []string{"host"}
			}
		})
		ann := a.join(0, "ann")
		time.Sleep(10 * time.Second)
		var work sync.WaitGroup
		work.Go(func() {
			for range 500 {
				a.mustSay(0, saying{})
				time.Sleep(50 * time.Millisecond)
			}
		})
		for _, node := range []int{1, 2, 1, 2} {
			equal(t, a.Leave(node), nil)
			equal(t, a.Restart(node), nil)
			time.Sleep(3 * time.Second)
		}
		work.Wait()
		ann.expect(upTo(500)...)
		equal(t, a.history(), "ann")
		equal(t, a.activations.Load() > 3, true)
	})
}

// The backlog has messages of all three nodes, and those that the entity sends itself while it drains.
func TestMovedStateGoesBeforeTheBacklog(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		slow := entity.Method(a.typ, "slow", func(_ *room, c entity.Ctx, _ entity.None) (entity.None, error) {
			time.Sleep(100 * time.Millisecond)
			return entity.None{}, a.say.Send(c, a.typ.On(c), "a", saying{})
		})
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		for round := range 9 {
			for i := range 15 {
				equal(t, slow.Tell(t.Context(), a.App(i%3), "a", entity.None{}), nil)
			}
			a.moveTo(round % 3)
		}
		time.Sleep(20 * time.Second)
		ann.expect(upTo(9 * 15)...)
		equal(t, a.history(), "ann")
	})
}

func TestMoveActivatesWithoutAMessage(t *testing.T) {
	for name, s := range map[string]entity.Sharding{"plain": {}, "remembered": {Remember: true}, "always": {Always: []string{"a"}}} {
		t.Run(name, func(t *testing.T) {
			keptAndStored(t, func(t *testing.T, a *chat) {
				a.start(s)
				a.mustSay(0, saying{})
				time.Sleep(time.Second)
				before := a.ticks.Load()
				a.moveTo(1)
				time.Sleep(time.Second)
				equal(t, a.ticks.Load(), before+1)
				equal(t, a.activations.Load(), a.cleanups.Load()+1)
				got, err := a.show(t.Context(), a.App(0), "a", entity.None{})
				equal(t, fmt.Sprint(got.Count, err), "1 <nil>")
			})
		})
	}
}

func TestOversizedStateIsDroppedAndCounted(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, keptRooms())
		grow := entity.Method(a.typ, "grow", func(r *room, _ entity.Ctx, n int) (int, error) {
			r.Pad = make([]byte, n)
			return n, nil
		})
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		a.mustSay(0, saying{})
		_, err := grow(t.Context(), a.App(0), "a", 5<<20)
		equal(t, err, nil)
		a.moveTo(1)
		a.mustSay(0, saying{})
		ann.expect(0, 1, 0, 1)
		equal(t, a.meter(2).DroppedMoves.Load(), 1)
		equal(t, a.history(), "ann")
	})
}

// Node 1 has a new version of the state. It takes over the old one, and a rollback loses it.
func TestMovedStateIsUpcast(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		old := entity.InMemory[int]("room", entity.KeepOnMove())
		add := entity.Method(old, "add", func(n *int, _ entity.Ctx, by int) (int, error) {
			*n += by
			return *n, nil
		})
		next := entity.InMemory[room]("room", entity.KeepOnMove(), entity.StateName("v2"), entity.Upcast("state", func(n int) room { return room{Count: n} }))
		entity.Method(next, "add", func(r *room, _ entity.Ctx, by int) (int, error) {
			r.Count += by
			return r.Count, nil
		})
		cluster := troupetest.New(t, 2, func(*troupe.Node) (int, error) { return 0, nil })
		sharding := entity.Sharding{Shards: 1, RebalanceEvery: -1}
		client, err := old.Join(cluster.Node(0), sharding)
		equal(t, err, nil)
		upgraded, err := next.Join(cluster.Node(1), sharding)
		equal(t, err, nil)
		for i, want := range []int{5, 10, 5} {
			if i%2 == 0 {
				moveRoom(t, client, cluster.Node(0))
			} else {
				moveRoom(t, upgraded, cluster.Node(1))
			}
			got, err := add(t.Context(), client, "a", 5)
			equal(t, fmt.Sprint(got, err), fmt.Sprint(want, nil))
		}
		equal(t, observe.Of(cluster.Node(0)).Meter("room").DroppedMoves.Load(), 1)
	})
}

// A brittle state panics in the step that it names.
type brittle struct{ step string }

func (b brittle) MarshalBinary() ([]byte, error) {
	if b.step == "encode" {
		panic("on purpose")
	}
	return []byte(b.step), nil
}

func (b *brittle) UnmarshalBinary(data []byte) error {
	b.step = string(data)
	if b.step == "decode" {
		panic("on purpose")
	}
	return nil
}

func TestStateThatPanicsDoesNotStopItsMove(t *testing.T) {
	for step, want := range map[string]string{"encode": " 1", "decode": " 1", "none": "none 0"} {
		bubble(t, step, func(t *testing.T) {
			typ := entity.InMemory[brittle]("room", entity.KeepOnMove())
			swap := entity.Method(typ, "swap", func(b *brittle, _ entity.Ctx, next string) (old string, _ error) {
				old, b.step = b.step, next
				return old, nil
			})
			cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[brittle], error) {
				return typ.Join(n, entity.Sharding{Shards: 1, RebalanceEvery: -1})
			})
			dropped := func(node int) uint64 { return observe.Of(cluster.Node(node)).Meter("room").DroppedMoves.Load() }
			moveRoom(t, cluster.App(0), cluster.Node(0))
			ok(swap(t.Context(), cluster.App(0), "a", step))
			moveRoom(t, cluster.App(1), cluster.Node(1))
			got := ok(swap(t.Context(), cluster.App(0), "a", ""))
			equal(t, fmt.Sprint(got, " ", dropped(0)+dropped(1)), want)
		})
	}
}
