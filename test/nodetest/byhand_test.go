//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
)

func TestJoinByHandComparesSettings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(2)
		join := func(name string, strategy sbr.Strategy) *troupe.Node {
			n := w.startWith(name, func(cfg *troupe.Config) { cfg.Seeds, cfg.Downing.Strategy = []string{"nobody:2552"}, strategy })
			if err := n.JoinThrough(t.Context(), nodes[0].ID().Address); err != nil {
				t.Fatal(err)
			}
			return n
		}
		same, other := join("n3", nil), join("n4", sbr.KeepOldest{})
		if err := other.WhenUp(t.Context()); !errors.Is(err, troupe.ErrRefused) {
			t.Fatalf("with another strategy WhenUp = %v, want ErrRefused", err)
		}
		nodes = append(nodes, same)
		w.sees(30*time.Second, nodes, nodes)
	})
}

func TestNobodyFoundsByHandPastTheStore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := &outage{Store: store.NewMemory()}
		db.down.Store(true)
		n := w.startWith("n1", withStore(db))
		err := n.JoinThrough(t.Context(), n.ID().Address)
		time.Sleep(time.Second)
		if got := n.View().Members; err == nil || len(got) > 0 {
			t.Errorf("JoinThrough itself = %v, and the members are %v; want an error and none", err, got)
		}
	})
}

// A subscriber runs on the node's own goroutine, so Down must not wait for that goroutine.
func TestASubscriberMayDownAMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		w.sees(30*time.Second, nodes, nodes)
		var once sync.Once
		unsubscribe := nodes[0].Subscribe(func(*troupe.View) {
			once.Do(func() {
				if err := nodes[0].Down(t.Context(), nodes[2].ID().Address); err != nil {
					t.Errorf("Down = %v, want nil", err)
				}
			})
		})
		defer unsubscribe()
		w.sees(30*time.Second, nodes[:2], nodes[:2])
	})
}

// An order that would come to nothing says so.
func TestOrdersThatNobodyTakesAreErrors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, n := t.Context(), w.start("n2") // not the first seed: it stays outside
		if err := n.PrepareClusterShutdown(ctx); err == nil {
			t.Error("a node that is no member has announced the shutdown of its cluster")
		}
		n.Kill()
		a := troupe.Address{Host: "n1", Port: 2552}
		for name, err := range map[string]error{"Down": n.Down(ctx, a), "LeaveMember": n.LeaveMember(ctx, a), "JoinThrough": n.JoinThrough(ctx, a)} {
			if !errors.Is(err, troupe.ErrEnding) {
				t.Errorf("%s of a node that has ended = %v, want ErrEnding", name, err)
			}
		}
	})
}

func TestLeaveWithAContextThatHasEndedEndsTheNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 20 { // a select chooses at random
			n := w.startWith(fmt.Sprint("n", i), func(*troupe.Config) {})
			err := n.Leave(ctx)
			select {
			case <-n.Done():
			default:
				t.Fatalf("Leave = %v, and the node goes on", err)
			}
		}
	})
}
