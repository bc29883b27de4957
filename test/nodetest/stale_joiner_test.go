//go:build full || acceptance

package nodetest

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// discoveries are the ways in which the nodes n1 to n5 can find each other.
var discoveries = map[string]func() option{
	"store":           func() option { return withStore(store.NewMemory()) },
	"store and seeds": func() option { return withAll(withStore(store.NewMemory()), withSeeds("n2:2552", "absent:2552")) },
	"contacts":        func() option { return withContacts(fiveContacts) },
	"seeds":           func() option { return withSeeds("n1:2552", "n2:2552", "n3:2552") },
}

// A staleJoin is a cluster in which n2 has heard nothing since its Welcome, so that it knows only n1.
type staleJoin struct {
	*world
	discovery option

	n1, n2            *troupe.Node
	running, overlaps atomic.Int64 // of the singleton
}

func newStaleJoin(w *world, discovery option) *staleJoin {
	s := &staleJoin{world: w, discovery: discovery}
	first := []*troupe.Node{s.launch("n1"), s.launch("n2"), s.launch("n3")} // enough to bootstrap
	w.sees(time.Minute, first, first)
	for _, n := range first[1:] {
		if err := n.Leave(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
	}
	w.sees(time.Minute, first[:1], first[:1])
	time.Sleep(50 * time.Millisecond) // The leader has just acted, and will not do so during the next joins.
	s.n1, s.n2 = first[0], s.join("n2")
	s.links(w.net.Cut, "n2", "n1", "n3", "n4", "n5")
	return s
}

func (s *staleJoin) launch(name string) *troupe.Node {
	n := s.startWith(name, withAll(s.discovery, func(cfg *troupe.Config) { cfg.Times.Gossip = 100 * time.Millisecond }))
	_, err := singleton.Join(n, singleton.Type[countInstances]{
		Name: "only", Protocol: wire.MustProtocol[countInstances](wire.Request("count", countInstances{})),
		Start: func(c *actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
			others := s.running.Add(1) - 1
			s.overlaps.Add(others)
			c.Cleanup(func() { s.running.Add(-1) })
			return func(*actor.Ctx[countInstances], countInstances) error { return nil }, nil
		},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *staleJoin) join(name string) *troupe.Node {
	n := s.launch(name)
	s.eventually(10*time.Second, n, "a member", func(v *troupe.View) bool { return len(v.Members) > 0 })
	return n
}

// grow adds three members, which become Up without n2's knowledge.
func (s *staleJoin) grow() []*troupe.Node {
	amongThem := func(change func(from, to troupe.Address)) {
		s.links(change, "n3", "n4", "n5")
		s.links(change, "n4", "n5")
	}
	amongThem(s.net.Cut) // so that n1 admits each, and promotes all at once
	later := []*troupe.Node{s.join("n3"), s.join("n4"), s.join("n5")}
	amongThem(s.net.Heal)
	time.Sleep(3 * time.Second)
	for _, n := range later {
		if status := n.Why().Status; status != troupe.Up {
			s.t.Fatalf("%v is %v", n.ID(), status)
		}
	}
	return later
}

// links changes the links between one host and each of the others, in both directions.
func (s *staleJoin) links(change func(from, to troupe.Address), host string, others ...string) {
	a := troupe.Address{Host: host, Port: 2552}
	for _, other := range others {
		b := troupe.Address{Host: other, Port: 2552}
		change(a, b)
		change(b, a)
	}
}

// crashN1 kills n1, and lets its successor reach n2.
func (s *staleJoin) crashN1() {
	s.n1.Kill()
	time.Sleep(500 * time.Millisecond)
	s.links(s.net.Reset, "n2", "n1") // This discards the gossip that the cut has held back.
	s.links(s.net.Heal, "n2", "n1")
}

// wantOneCluster fails the test if, within two minutes, two nodes are Up without knowing each other.
func (s *staleJoin) wantOneCluster(nodes ...*troupe.Node) {
	isUp := func(n *troupe.Node) bool { return n.Err() == nil && n.Why().Status == troupe.Up }
	for range 600 {
		time.Sleep(200 * time.Millisecond)
		for i, a := range nodes {
			for _, b := range nodes[:i] {
				_, aKnowsB := a.View().Member(b.ID())
				_, bKnowsA := b.View().Member(a.ID())
				if !aKnowsB && !bKnowsA && isUp(a) && isUp(b) {
					s.t.Fatalf("%v and %v are Up in two clusters", a.ID(), b.ID())
				}
			}
		}
	}
	if s.overlaps.Load() > 0 || s.running.Load() != 1 {
		s.t.Errorf("%d singletons started beside another, and %d run in the end", s.overlaps.Load(), s.running.Load())
	}
}

func eachDiscovery(t *testing.T, test func(*testing.T, *staleJoin)) {
	for name, discovery := range discoveries {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { test(t, newStaleJoin(w, discovery())) })
		})
	}
}

// After the cluster has grown, n1 restarts, and n2 is the first to answer it.
func TestRestartThroughAStaleJoinerDoesNotSplitTheCluster(t *testing.T) {
	for _, apart := range []time.Duration{50 * time.Millisecond, 300 * time.Millisecond, 900 * time.Millisecond} {
		t.Run(fmt.Sprint("the others answer after ", apart), func(t *testing.T) {
			eachDiscovery(t, func(_ *testing.T, s *staleJoin) {
				later := s.grow()
				s.crashN1()
				s.links(s.net.Cut, "n1", "n3", "n4", "n5")
				time.AfterFunc(apart, func() { s.links(s.net.Heal, "n1", "n3", "n4", "n5") })
				time.AfterFunc(20*apart, func() { s.links(s.net.Heal, "n2", "n3", "n4", "n5") })
				s.wantOneCluster(append(later, s.n2, s.launch("n1"))...)
			})
		})
	}
}

// Only members that n2 has never heard of are left to inform it.
func TestStaleJoinerLearnsFromMembersThatItDoesNotKnow(t *testing.T) {
	eachDiscovery(t, func(_ *testing.T, s *staleJoin) {
		members := append(s.grow(), s.n2)
		s.crashN1()
		s.links(s.net.Heal, "n2", "n3", "n4", "n5")
		s.sees(30*time.Second, members, members)
	})
}

// No other member exists here, so the two must go on in the same cluster. They do so although the other
// seeds are absent, or too few nodes are left to bootstrap.
func TestOnlyMemberThatIsUpRestartsThroughAJoiner(t *testing.T) {
	check := func(t *testing.T, s *staleJoin) {
		cluster := s.n1.View().Cluster
		s.crashN1()
		members := []*troupe.Node{s.launch("n1"), s.n2}
		s.sees(4*time.Second, members, members)
		if got := members[0].View().Cluster; got != cluster {
			t.Errorf("the cluster is %v, want %v", got, cluster)
		}
	}
	eachDiscovery(t, check)
	t.Run("the first seed asks only once before it would bootstrap", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			impatient := func(cfg *troupe.Config) { cfg.Times.SeedTimeout = time.Second }
			check(t, newStaleJoin(w, withAll(discoveries["seeds"](), impatient)))
		})
	})
}
