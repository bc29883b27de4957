//go:build full || acceptance

package nodetest

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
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
	n1, n2    *troupe.Node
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

// launch starts a node that gossips often, so that the members that grow adds are Up within its wait.
func (s *staleJoin) launch(name string) *troupe.Node {
	return s.startWith(name, withAll(s.discovery, func(cfg *troupe.Config) {
		cfg.Times.Gossip = 100 * time.Millisecond
		cfg.NoFastFailover = true // The silent n2 would be evicted before it can do any harm.
	}))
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
		if m, _ := s.n1.View().Member(n.ID()); m.Status != troupe.Up { // With a store, n itself waits for the word of n2.
			s.t.Fatalf("%v is %v", n.ID(), m.Status)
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

func eachDiscovery(t *testing.T, test func(*testing.T, *staleJoin)) {
	for name, discovery := range discoveries {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { test(t, newStaleJoin(w, discovery())) })
		})
	}
}

// The joining member n2 reaches all members except n1, which has admitted it. Only n2 may be removed for that.
func TestStaleJoinerDoesNotGetItsAdmitterDowned(t *testing.T) {
	eachDiscovery(t, func(_ *testing.T, s *staleJoin) {
		members := append(s.grow(), s.n1)
		s.links(s.net.Heal, "n2", "n3", "n4", "n5")
		time.Sleep(40 * time.Second) // long enough for the downing decision and the removal
		s.sees(10*time.Second, members, members)
	})
}

// No other member exists here, so the two must go on in the same cluster. They do so although the other
// seeds are absent, or too few nodes are left to bootstrap.
func TestOnlyMemberThatIsUpRestartsThroughAJoiner(t *testing.T) {
	eachDiscovery(t, func(t *testing.T, s *staleJoin) {
		cluster := s.n1.View().Cluster
		s.n1.Kill()
		time.Sleep(500 * time.Millisecond)
		s.links(s.net.Reset, "n2", "n1") // This discards the gossip that the cut has held back.
		s.links(s.net.Heal, "n2", "n1", "n3")
		members := []*troupe.Node{s.launch("n1"), s.n2}
		members = append(members, s.launch("n3")) // Contacts need three nodes to bootstrap.
		s.sees(25*time.Second, members, members)  // A vote lasts 5 s, and n2 may sit out a join first.
		if got := members[0].View().Cluster; got == cluster {
			t.Errorf("the cluster is still %v, although n2 cannot know all its members", got)
		}
	})
}
