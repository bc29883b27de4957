package nodetest

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
)

// gone waits until a member is removed in the view of a node and tells how long
// that took.
func (w *world) gone(within time.Duration, n *troupe.Node, id troupe.ID) time.Duration {
	w.t.Helper()
	start := time.Now()
	w.eventually(within, n, id.String()+" removed", func(v *troupe.View) bool {
		_, there := v.Member(id)
		return !there
	})
	return time.Since(start)
}

// refuse makes two nodes lose their connections to each other, and refuse new ones.
func (w *world) refuse(a, b *troupe.Node) {
	x, y := a.ID().Address, b.ID().Address
	w.net.Refuse(x, y)
	w.net.Refuse(y, x)
	w.net.Reset(x, y)
}

func (w *world) restore(a, b *troupe.Node) {
	x, y := a.ID().Address, b.ID().Address
	w.net.Heal(x, y)
	w.net.Heal(y, x)
}

// startWithFastFailover starts nodes with a store, and waits until each has its witnesses.
func (w *world) startWithFastFailover(size int) []*troupe.Node {
	db := store.NewMemory()
	w.change = func(cfg *troupe.Config) { cfg.Store = db }
	nodes := w.startAll(size)
	time.Sleep(10 * time.Second)
	return nodes
}

// A killed node is as good as silent, whichever it is.
func TestKilledNodeIsEvicted(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for who := range size {
			inWorld(t, func(t *testing.T, w *world) {
				nodes := w.startWithFastFailover(size)
				nodes[who].Kill()
				others := slices.Delete(slices.Clone(nodes), who, who+1)
				for _, n := range others {
					if took := w.gone(time.Minute, n, nodes[who].ID()); took > 4*time.Second {
						t.Errorf("%d of %d nodes: %v removed %v after %v", who, size, n.ID(), nodes[who].ID(), took)
					}
				}
				w.sees(10*time.Second, others, others)
			})
		}
	}
}

func TestANodeThatIsKilledAsSoonAsItIsUpIsEvicted(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		nodes := w.startWithFastFailover(2)
		n := w.start("n3")
		w.sees(time.Minute, append(nodes, n), append(nodes, n))
		time.Sleep(time.Millisecond)
		n.Kill()
		w.gone(4*time.Second, nodes[0], n.ID())
	})
}

// Without a store, only the resolver removes a member, however certain the refusals seem.
func TestKilledNodeWaitsForTheResolverWithoutAStore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		time.Sleep(10 * time.Second)
		nodes[2].Kill()
		if took := w.gone(time.Minute, nodes[0], nodes[2].ID()); took < 10*time.Second || took > 15*time.Second {
			t.Errorf("removed after %v, want the failure detector's 4 s and the resolver's 7 s", took)
		}
		w.sees(10*time.Second, nodes[:2], nodes[:2])
	})
}

// A living node in whose name all its links are reset and refused stops acting
// before the others down it, and ends when it hears of that.
func TestRefusedNodeStopsActingBeforeItIsDowned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startWithFastFailover(3)
		start := time.Now()
		w.refuse(nodes[2], nodes[0])
		w.refuse(nodes[2], nodes[1])
		var paused, downed time.Duration
		for paused == 0 || downed == 0 {
			time.Sleep(10 * time.Millisecond)
			synctest.Wait()
			since := time.Since(start)
			if paused == 0 && nodes[2].Paused() {
				paused = since
			}
			if m, _ := nodes[0].View().Member(nodes[2].ID()); downed == 0 && m.Status != troupe.Up {
				downed = since
			}
			if since > time.Minute {
				t.Fatalf("after a minute: paused %v, downed %v", paused, downed)
			}
		}
		if paused > 3*time.Second || downed < paused+400*time.Millisecond || downed > 4*time.Second {
			t.Errorf("paused after %v, downed after %v; want at most 3 s, and then half a second more", paused, downed)
		}
		w.restore(nodes[2], nodes[0])
		w.restore(nodes[2], nodes[1])
		time.Sleep(5 * time.Second)
		if err := nodes[2].Err(); !errors.Is(err, troupe.ErrDowned) {
			t.Errorf("the downed node ended with %v, want ErrDowned", err)
		}
		w.sees(time.Second, nodes[:2], nodes[:2])
	})
}

// Nor does it handle what its own goroutines tell its actors from then on, though
// that takes no link: others may be about to start what it hosts.
func TestRefusedNodeHandlesNothingLocal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startWithFastFailover(3)
		var handled atomic.Int64
		ref, err := actor.Spawn(nodes[2], "local", func(*actor.Ctx[greeting]) (actor.Behavior[greeting], error) {
			return func(*actor.Ctx[greeting], greeting) error { handled.Add(1); return nil }, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		w.refuse(nodes[2], nodes[0])
		w.refuse(nodes[2], nodes[1])
		// The node may shut down half a second after it has paused, so the tells begin with the pause.
		for began := time.Now(); !nodes[2].Paused() && time.Since(began) < 3*time.Second; {
			time.Sleep(10 * time.Millisecond)
		}
		for range 30 {
			if err := ref.Tell(t.Context(), greet{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if got := handled.Load(); !nodes[2].Paused() || got > 0 {
			t.Errorf("paused %v, with %d messages handled since; want true, 0", nodes[2].Paused(), got)
		}
	})
}

// Connections that are reset and refused for a second stop nobody.
func TestShortResetStopsNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startWithFastFailover(3)
		w.refuse(nodes[2], nodes[0])
		w.refuse(nodes[2], nodes[1])
		time.Sleep(time.Second)
		w.restore(nodes[2], nodes[0])
		w.restore(nodes[2], nodes[1])
		for range 500 {
			time.Sleep(10 * time.Millisecond)
			if nodes[2].Paused() {
				t.Fatal("paused")
			}
		}
		w.sees(time.Second, nodes, nodes)
	})
}

// A few seconds of refusals remove no member.
func TestRefusalsRemoveNoMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(5)
		time.Sleep(10 * time.Second)
		w.refuse(nodes[4], nodes[0])
		w.refuse(nodes[4], nodes[1])
		time.Sleep(3 * time.Second)
		if m, _ := nodes[3].View().Member(nodes[4].ID()); m.Status != troupe.Up || nodes[4].Paused() {
			t.Errorf("status %v, paused %v; want Up, false", m.Status, nodes[4].Paused())
		}
		w.restore(nodes[4], nodes[0])
		w.restore(nodes[4], nodes[1])
		time.Sleep(20 * time.Second)
		w.sees(time.Second, nodes, nodes)
	})
}

// A restarted process is another member, and its predecessor holds nobody up.
func TestRestartAtOnceIsQuick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		time.Sleep(10 * time.Second)
		nodes[2].Kill()
		again := w.start("n3")
		w.sees(10*time.Second, []*troupe.Node{nodes[0], nodes[1], again}, []*troupe.Node{nodes[0], nodes[1], again})
	})
}

func TestIsolationIsChecked(t *testing.T) {
	for _, cfg := range []troupe.Config{
		{Times: troupe.Times{Isolation: 10 * time.Millisecond}},
		{Times: troupe.Times{Isolation: -1}},
		{Times: troupe.Times{Isolation: 10 * time.Second}},
		{Times: troupe.Times{Isolation: time.Second}, NoCrashDetection: true},
	} {
		cfg.Log = slog.New(slog.DiscardHandler)
		if n, err := troupe.Start(t.Context(), cfg); err == nil {
			n.Kill()
			t.Errorf("%+v was accepted", cfg)
		}
	}
}

func TestJoinerKnowsWhetherAllWhoWentHaveEnded(t *testing.T) {
	for how, want := range map[string]bool{"stays": true, "leaves": true, "is evicted": true, "crashes": false, "is downed": false} {
		inWorld(t, func(t *testing.T, w *world) {
			start := w.startAll
			if how == "is evicted" {
				start = w.startWithFastFailover
			}
			nodes := start(3)
			time.Sleep(5 * time.Second)
			var err error
			switch how {
			case "leaves":
				err = nodes[2].Leave(t.Context())
			case "crashes", "is evicted":
				nodes[2].Kill()
			case "is downed":
				err = nodes[0].Down(t.Context(), nodes[2].ID().Address)
			}
			time.Sleep(20 * time.Second)
			joiner := w.start("n4")
			if err := errors.Join(err, joiner.WhenUp(t.Context())); err != nil {
				t.Fatal(err)
			}
			if got := joiner.View().AllEnded; got != want {
				t.Errorf("a member %s: AllEnded is %v for who joins later, want %v", how, got, want)
			}
			if got := slices.Contains(joiner.View().Evicted, nodes[2].ID()); got != (how == "is evicted") {
				t.Errorf("a member %s: a later joiner lists it as evicted: %v", how, got)
			}
		})
	}
}

// The crashed seeds are members for many seconds more, so the others must invite their successors meanwhile.
func TestSeedsThatRestartTogetherFindTheOtherMembers(t *testing.T) {
	for _, after := range []time.Duration{0, time.Second, 3 * time.Second, 6 * time.Second} {
		inWorld(t, func(t *testing.T, w *world) {
			w.seeds = w.seeds[:2]
			nodes := w.startAll(5)
			time.Sleep(10 * time.Second)
			nodes[0].Kill()
			nodes[1].Kill()
			time.Sleep(after)
			nodes[0], nodes[1] = w.start("n1"), w.start("n2")
			t.Log("restarted after", after)
			w.sees(time.Minute, nodes, nodes)
		})
	}
}
