//go:build full || acceptance

package downs

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

func (w *world) wantOneOwner(a, b *node) {
	w.t.Helper()
	both := 0
	var x, y string
	for range 180 {
		time.Sleep(time.Second)
		p, errA := a.owner(50 * time.Millisecond)
		q, errB := b.owner(50 * time.Millisecond)
		if errA == nil && errB == nil && p != q {
			both, x, y = both+1, p, q
		}
	}
	w.t.Logf("%v | %v", a, b)
	if both > 0 {
		w.t.Errorf("the singleton answers on %s and %s in %d of 180 probes", x, y, both)
	}
}

// The west lists fewer members than MinMembers, so it takes the east for one that cannot have begun.
func TestAShrunkenClusterDoesNotStartADataCenterTwice(t *testing.T) {
	for _, withStore := range []bool{true, false} {
		for _, mode := range []string{"down", "restart"} {
			t.Run(fmt.Sprint("store=", withStore, ",", mode), func(t *testing.T) {
				inWorld(t, func(w *world) {
					db := store.NewMemory()
					cfg := func(dc string, s ...string) troupe.Config {
						c := troupe.Config{DataCenter: dc, MinMembers: 3, Seeds: seeds(s...)}
						if withStore {
							c.Store = newStore(db)
						}
						return c
					}
					w1 := w.start("w1", cfg("west", "w1"))
					w2, w3 := w.start("w2", cfg("west", "w1")), w.start("w3", cfg("west", "w1"))
					w.up(w1, w2, w3)
					if err := w3.Leave(w.t.Context()); err != nil {
						t.Fatal(err)
					}
					time.Sleep(30 * time.Second)
					e1 := w.start("e1", cfg("east", "w1"))
					until(time.Minute, func() bool { return len(e1.View().SeenBy) == 3 })
					w.cut([]string{"e1", "e2", "e3"}, []string{"w1", "w2", "e4", "e5"})
					w.up(e1)
					e2, e3 := w.start("e2", cfg("east", "e1")), w.start("e3", cfg("east", "e1"))
					w.up(e2, e3)
					time.Sleep(5 * time.Second)
					e1.Kill()
					w2.Kill() // or a leave, in a deployment
					if !withStore {
						if err := w1.Down(w.t.Context(), w2.ID().Address); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(40 * time.Second)
					t.Log(w1)
					switch mode {
					case "down":
						wantRefused(t, w1.Down(w.t.Context(), e1.ID().Address))
					case "restart": // A replacement takes e1's address on the side of the west.
						a := e1.ID().Address
						for _, h := range []string{"w1", "e4", "e5"} {
							b := troupe.Address{Host: h, Port: 2552}
							w.net.Heal(a, b)
							w.net.Heal(b, a)
						}
						w.cut([]string{"e1"}, []string{"e2", "e3"})
						w.start("e1", cfg("east", "w1"))
					}
					time.Sleep(10 * time.Second)
					e4 := w.start("e4", cfg("east", "w1"))
					w.start("e5", cfg("east", "w1"))
					w.wantOneOwner(e2, e4)
				})
			})
		}
	}
}

// a is established, but the log has named it while it could not read the log.
func TestAnEvictedMemberRefusesADown(t *testing.T) {
	for _, mode := range []string{"self-down", "leave", "wait"} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, func(w *world) {
				db := store.NewMemory()
				far := newStore(db)
				a := w.start("a", troupe.Config{DataCenter: "east", Store: far, Seeds: seeds("a")})
				w.up(a)
				b := w.start("b", troupe.Config{DataCenter: "east", Store: newStore(db), Seeds: seeds("a")})
				w.up(b)
				w1 := w.start("w1", troupe.Config{DataCenter: "west", Store: newStore(db), Seeds: seeds("a")})
				w.up(w1)
				time.Sleep(10 * time.Second)
				far.Set(storetest.LoseRequest)
				w.cut([]string{"a", "w1", "d"}, []string{"b", "c"})
				time.Sleep(60 * time.Second)
				c := w.start("c", troupe.Config{DataCenter: "east", Store: newStore(db), Seeds: seeds("b")})
				w.up(c)
				time.Sleep(5 * time.Second)
				b.Kill()
				time.Sleep(30 * time.Second)
				t.Log(a, " | ", c)
				wantRefused(t, a.Down(w.t.Context(), b.ID().Address))
				time.Sleep(5 * time.Second)
				switch mode {
				case "self-down":
					t.Log("Down(a):", a.Down(w.t.Context(), a.ID().Address))
				case "leave":
					t.Log("Leave(a):", a.Leave(w.t.Context()))
				}
				time.Sleep(10 * time.Second)
				d := w.start("d", troupe.Config{DataCenter: "east", Store: newStore(db), Seeds: seeds("w1")})
				time.Sleep(20 * time.Second)
				t.Log("before the store returns:", a, " | ", d, d.Why().Waits)
				far.Set(storetest.None)
				w.wantOneOwner(c, d)
			})
		})
	}
}

// In one data center, the operator downs a stopped member through one that the log already names.
func TestAnEvictedMemberOfTheOnlyDataCenterRefusesADown(t *testing.T) {
	for _, mode := range []string{"Leases", "NoFastFailover"} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, func(w *world) {
				db := store.NewMemory()
				cfg := func(s distant, seed string) troupe.Config {
					if mode == "Leases" {
						return troupe.Config{Leases: s, Seeds: seeds(seed)}
					}
					return troupe.Config{Store: s, NoFastFailover: true, Seeds: seeds(seed)}
				}
				far := newStore(db)
				a := w.start("a", cfg(far, "a"))
				w.up(a)
				b := w.start("b", cfg(newStore(db), "a"))
				w.up(b)
				time.Sleep(10 * time.Second)
				far.Set(storetest.LoseRequest)
				w.cut([]string{"a", "d"}, []string{"b", "c"})
				time.Sleep(time.Minute)
				c := w.start("c", cfg(newStore(db), "b"))
				w.up(c)
				time.Sleep(5 * time.Second)
				b.Kill()
				time.Sleep(time.Minute)
				wantRefused(t, a.Down(w.t.Context(), b.ID().Address))
				if mode == "NoFastFailover" {
					w.wantOneOwner(c, a)
					return
				}
				time.Sleep(5 * time.Second)
				d := w.start("d", cfg(newStore(db), "a"))
				time.Sleep(20 * time.Second)
				far.Set(storetest.None)
				w.wantOneOwner(c, d)
			})
		})
	}
}

func wantRefused(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, troupe.ErrDownRefused) {
		t.Errorf("the down has returned %v, want ErrDownRefused", err)
	}
}

// A node that starts its join over keeps its last view, but takes no orders.
func TestANodeThatIsNoMemberRefusesADown(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.start("a", troupe.Config{Seeds: seeds("a")})
		w.up(a)
		waiting := w.start("waiting", troupe.Config{Seeds: seeds("nobody")})
		wantRefused(t, waiting.Down(w.t.Context(), a.ID().Address))

		b := w.start("b", troupe.Config{Seeds: seeds("a")})
		if !until(time.Minute, func() bool { _, isListed := b.View().SelfMember(); return isListed }) {
			t.Fatalf("no join: %v", b)
		}
		a.Kill()
		time.Sleep(2 * time.Minute)
		if err := b.ForceDown(w.t.Context(), a.ID().Address); err == nil {
			t.Errorf("the down was accepted, although it has no effect: %v", b)
		}
	})
}
