//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/transport"
)

// A deployment is the nodes that run on one store, with a durable entity type.
type deployment struct {
	*world
	db     store.Store
	ring   *shard.Ring
	nodes  []*troupe.Node
	rounds int
}

func eachDeployment(t *testing.T, f func(*testing.T, *deployment)) {
	for i, ring := range []*shard.Ring{nil, {}} {
		t.Run([]string{"coordinator", "ring"}[i], func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { f(t, &deployment{world: w, db: store.NewMemory(), ring: ring}) })
		})
	}
}

// boot starts nodes, and returns the time until each has had an answer from all entities.
func (d *deployment) boot(names ...string) time.Duration {
	began := time.Now()
	d.nodes = nil
	var calls sync.WaitGroup
	for _, name := range names {
		n := d.startWith(name, func(cfg *troupe.Config) {
			if cfg.Store = d.db; d.change != nil {
				d.change(cfg)
			}
		})
		client, err := durable.Join(n, entity.Sharding{Shards: 16, Ring: d.ring})
		if err != nil {
			d.t.Fatal(err)
		}
		d.nodes = append(d.nodes, n)
		least, most := d.rounds+1, d.rounds+len(names)
		for id := range 16 {
			calls.Go(func() {
				if got, err := addDurable(d.t.Context(), client.WithTimeout(time.Minute), fmt.Sprint(id), 1); got < least || got > most || err != nil {
					d.t.Errorf("entity %d = %d, %v; want %d to %d", id, got, err, least, most)
				}
			})
		}
		time.Sleep(30 * time.Millisecond)
	}
	calls.Wait()
	d.rounds += len(names)
	return time.Since(began)
}

func (d *deployment) crash() {
	for _, n := range d.nodes {
		n.Kill()
	}
}

func TestCrashedClusterRestartsQuickly(t *testing.T) {
	three := []string{"n1", "n2", "n3"}
	for name, tt := range map[string]struct {
		before, after []string
		within        time.Duration
		seeds         bool
	}{
		"one node":                     {[]string{"n1"}, []string{"n1"}, 1500 * time.Millisecond, false},
		"one node at a new address":    {[]string{"n1"}, []string{"n2"}, 1500 * time.Millisecond, false},
		"three nodes":                  {three, three, 4500 * time.Millisecond, false},
		"three nodes with seeds":       {three, three, 4500 * time.Millisecond, true},
		"three nodes at new addresses": {three, []string{"n4", "n5", "n6"}, 4500 * time.Millisecond, false},
		"one of three nodes":           {three, []string{"n2"}, 1500 * time.Millisecond, false},
	} {
		t.Run(name, func(t *testing.T) {
			eachDeployment(t, func(t *testing.T, d *deployment) {
				if tt.seeds {
					d.change = func(cfg *troupe.Config) { cfg.Seeds = []string{"n1:2552", "n2:2552", "n3:2552"} }
				}
				d.boot(tt.before...)
				// The rows have expired after the longest downtime, and some of them after the one before.
				for _, down := range []time.Duration{0, 3 * time.Second, 10 * time.Second, time.Hour} {
					time.Sleep(min(down, time.Second)) // the first crash follows the first answer at once
					d.crash()
					time.Sleep(down)
					if took := d.boot(tt.after...); took > tt.within {
						t.Errorf("after %v of downtime all have answered in %v, want at most %v", down, took, tt.within)
					}
					d.sees(10*time.Second, d.nodes, d.nodes)
				}
			})
		})
	}
}

func TestRestartWithoutProofWaits(t *testing.T) {
	for name, doubt := range map[string]func(*deployment){
		"one address is silent": func(d *deployment) { d.net.Cut(troupe.Address{Host: "n4", Port: 2552}, d.nodes[2].ID().Address) },
		"no crash detection":    func(d *deployment) { d.change = func(cfg *troupe.Config) { cfg.NoCrashDetection = true } },
	} {
		t.Run(name, func(t *testing.T) {
			eachDeployment(t, func(t *testing.T, d *deployment) {
				d.boot("n1", "n2", "n3")
				time.Sleep(5 * time.Second)
				d.crash()
				doubt(d)
				if took := d.boot("n4"); took < 15*time.Second || took > 22*time.Second {
					t.Errorf("the first answers took %v, want the full wait", took)
				}
			})
		})
	}
}

// unwatched makes a member behave like a released one, which knows nothing of challenges.
type unwatched struct{ store.Store }

func (u unwatched) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if strings.HasPrefix(name, "troupe.watched/") {
		return store.LeaseState{}, nil
	}
	return u.Store.Acquire(ctx, name, owner, ttl)
}

func (u unwatched) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	if strings.HasPrefix(name, "troupe.challenge/") {
		return store.LeaseState{}, nil
	}
	return u.Store.Holder(ctx, name)
}

// The new node is on another machine. There the member's address, such as a loopback one, is the
// node's own or refuses connections.
func TestRunningMemberIsNotReplacedOnRefusalAlone(t *testing.T) {
	for _, name := range []string{"n1", "n2"} {
		for _, released := range []bool{false, true} {
			for after := time.Duration(0); after < 3*time.Second; after += 700 * time.Millisecond {
				inWorld(t, func(t *testing.T, w *world) {
					db := store.NewMemory()
					var theirs store.Store = db
					if released {
						theirs = unwatched{db}
					}
					member := w.startOn(theirs)[0]
					time.Sleep(after)
					w.net = transport.NewMemory()
					n := w.startWith(name, withStore(db))
					time.Sleep(30 * time.Second)
					if _, joined := n.View().SelfMember(); joined || member.Err() != nil {
						t.Fatalf("%s, released %t: the new node has bootstrapped; the member: %v", name, released, member.Err())
					}
					if !slices.ContainsFunc(n.Why().Waits, func(w troupe.Wait) bool { return strings.Contains(w.Act, "Advertise") }) {
						t.Errorf("the waits do not name the cause: %v", n.Why())
					}
					member.Kill() // Refusals have proved nothing here, so the new node waits for the row to expire.
					w.sees(20*time.Second, []*troupe.Node{n}, []*troupe.Node{n})
				})
			}
		}
	}
}

// A mesh refuses the new node. It has seen the member answer in the store, so a later gap there proves nothing.
func TestARefusedNodeDoesNotReplaceAMemberWhoseStoreStallsLater(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := store.NewMemory()
		theirs := storetest.NewFaulty(db)
		member := w.startOn(theirs)[0]
		w.net = transport.NewMemory()
		n := w.startWith("n2", withStore(db))
		time.Sleep(10 * time.Second)
		theirs.Set(storetest.Hang)
		time.Sleep(4 * time.Second)
		theirs.Set(storetest.None)
		time.Sleep(10 * time.Second)
		if _, joined := n.View().SelfMember(); joined || member.Err() != nil {
			t.Errorf("the new node has bootstrapped: %t; the member: %v", joined, member.Err())
		}
	})
}
