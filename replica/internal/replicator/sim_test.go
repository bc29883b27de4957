package replicator

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

var seeds = flag.Uint64("seeds", 60, "number of seeded simulations")

// A sim runs cores on a network that loses, duplicates and delays packets.
type sim struct {
	t       testing.TB
	rand    *rand.Rand
	now     time.Time
	nodes   []*simNode
	flights []flight
	faults  float64
	sent    int // bytes
}

type simNode struct {
	*Core
	id         member.ID
	view, next *member.View
	nextAt     time.Time
	dead, cut  bool
	done       map[uint64]bool
}

type flight struct {
	Packet
	from *simNode
	at   time.Time
}

func newSim(t testing.TB, seed uint64, n int) *sim {
	s := &sim{t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0)}
	for range n {
		s.add()
	}
	s.announce(0)
	s.run(time.Second)
	return s
}

func (s *sim) add() {
	id := member.ID{Address: member.Address{Host: fmt.Sprint(s.rand.Uint32())}, UID: int64(len(s.nodes))}
	n := &simNode{Core: New(id, 64<<10), id: id, view: new(member.View), done: map[uint64]bool{}}
	s.nodes = append(s.nodes, n)
}

func (s *sim) live() []*simNode {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *simNode) bool { return n.dead })
}

// announce gives each node the current membership after a random delay.
func (s *sim) announce(within time.Duration) {
	v := new(member.View)
	for _, n := range s.live() {
		v.Members = append(v.Members, member.Member{ID: n.id, Status: member.Up, UpNumber: int(n.id.UID) + 1})
	}
	slices.SortFunc(v.Members, func(a, b member.Member) int { return a.ID.Compare(b.ID) })
	for _, n := range s.nodes {
		n.next, n.nextAt = &member.View{Self: n.id, Members: v.Members}, s.now.Add(time.Duration(s.rand.Int64N(int64(within)+1)))
	}
}

func (s *sim) on(n *simNode, f func()) {
	if !s.now.Before(n.nextAt) {
		n.view = n.next
	}
	n.Advance(s.now, n.view)
	f()
	out := n.Take()
	for _, p := range out.Send {
		if s.sent += len(p.Data); len(p.Data) > n.peers.maxPayload {
			s.t.Fatalf("packet of %d bytes", len(p.Data))
		}
		if s.rand.Float64() >= s.faults {
			s.flights = append(s.flights, flight{p, n, s.now})
		}
		if s.rand.Float64() < s.faults {
			s.flights = append(s.flights, flight{p, n, s.now.Add(time.Duration(s.rand.IntN(90)) * time.Second)})
		}
	}
	for _, r := range out.Done {
		n.done[r.ID] = r.Err == nil
	}
	for _, d := range out.Drops {
		if d.Err != nil {
			s.t.Fatal(d)
		}
	}
}

func (s *sim) deliver() {
	var later []flight
	for len(s.flights) > 0 {
		f := s.flights[0]
		s.flights = s.flights[1:]
		if to := s.nodes[f.To.UID]; f.at.After(s.now) {
			later = append(later, f)
		} else if !to.dead && to.cut == f.from.cut {
			s.on(to, func() { to.Receive(f.from.id, f.Data) })
		}
	}
	s.flights = later
}

// run takes longer steps through long periods.
func (s *sim) run(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); {
		s.now = s.now.Add(min(max(roundInterval, d/30), pausedAfter))
		for _, n := range s.live() {
			s.on(n, n.Tick)
		}
		s.deliver()
	}
}

func (s *sim) until(what string, ok func() bool) {
	for i := 0; !ok(); i++ {
		if i == 1000 {
			s.t.Fatalf("timed out waiting until %s", what)
		}
		s.run(roundInterval)
	}
}

// typeOf returns the type of a key, which begins with its shape.
func (n *simNode) typeOf(key string) *lattice.Type {
	shape := key[:1]
	if shape == "m" {
		shape = key[:2]
	}
	t, _ := n.Register(lattice.Type{Name: shape, Shape: shape})
	return t
}

func (n *simNode) entry(key string) *Entry {
	e, _ := n.Get(key, n.typeOf(key))
	return e
}

func (s *sim) update(n *simNode, key string, f func(*lattice.Writer, lattice.State) lattice.Value) {
	s.on(n, func() {
		e, err := n.Begin(key, n.typeOf(key))
		if err == nil {
			v := f(&e.Writer, e.State)
			e.State, e.Delta, e.Gossip = v.State, v.Delta, true
			err = n.Commit(e)
		}
		if n.End(key); err != nil {
			s.t.Fatal(err)
		}
	})
}

func (s *sim) increment(n *simNode, key string, by uint64) {
	s.update(n, key, func(w *lattice.Writer, c lattice.State) lattice.Value { return c.(lattice.Counter).Add(w, by) })
}

func (s *sim) include(n *simNode, e string, in bool) {
	s.update(n, "set", func(w *lattice.Writer, set lattice.State) lattice.Value {
		if in {
			return set.(lattice.Set).Add(w, e)
		}
		return set.(lattice.Set).Remove(w, e)
	})
}

func (s *sim) want(key string, want any) {
	s.t.Helper()
	for _, n := range s.live() {
		if got := plain(n.entry(key).State); fmt.Sprint(got) != fmt.Sprint(want) {
			s.t.Fatalf("%s on node %d = %v, want %v", key, n.id.UID, got, want)
		}
	}
}

func (n *simNode) mark(of *simNode) (m mark, ok bool) {
	m, ok = n.entry("count").marks[lattice.Remnant(of.writer.Node)]
	return m, ok
}

func TestRemovingANodeAtAnyStepOfPruning(t *testing.T) {
	tier.Need(t, tier.Full)
	interrupted := map[string]int{}
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSim(t, seed, 6)
			total, elements := uint64(0), map[string]bool{}
			for i, n := range s.nodes {
				s.increment(n, "count", 1000)
				s.include(n, fmt.Sprint(i), true)
				total, elements[fmt.Sprint(i)] = total+1000, true
			}
			s.run(3 * time.Second)
			owner, first, second := s.nodes[0], s.nodes[5], s.nodes[s.rand.IntN(3)/2]
			first.dead = true
			s.announce(5 * time.Second)
			s.run(StableAfter - time.Second)
			s.until("pruning begins", func() bool { _, ok := owner.mark(first); return ok })
			s.faults = 0.02
			traffic := func(rounds int) {
				for range rounds {
					n := s.nodes[2+s.rand.IntN(3)]
					s.increment(n, "count", 1)
					total++
					if e := fmt.Sprint(s.rand.IntN(20)); elements[e] {
						s.include(n, e, false)
						delete(elements, e)
					}
					s.run(roundInterval)
					for _, n := range s.live() {
						if got := n.entry("count").State.(lattice.Counter).Sum().Uint64(); got > total || got < 6000 {
							t.Fatalf("count = %d after %d increments", got, total)
						}
					}
				}
			}
			traffic(s.rand.IntN(12))
			pruned := slices.DeleteFunc(s.live(), func(n *simNode) bool { m, _ := n.mark(first); return !m.pruned() })
			interrupted[[]string{"announced", "partly pruned", "pruned"}[(len(pruned)+3)/4]]++
			second.dead = true
			s.announce(5 * time.Second)
			traffic(10)
			s.faults = 0
			s.add()
			s.announce(5 * time.Second)
			s.run(6 * StableAfter)
			s.want("count", total)
			s.want("set", slices.Sorted(maps.Keys(elements)))
			for _, n := range s.live() {
				for _, gone := range []*simNode{first, second} {
					has := func(key string) bool { return slices.Contains(lattice.Nodes(n.entry(key).State), gone.writer.Node) }
					if has("count") || has("set") != elements[fmt.Sprint(gone.id.UID)] {
						t.Fatalf("node %d has entries of node %d: count %t, set %t", n.id.UID, gone.id.UID, has("count"), has("set"))
					}
				}
			}
		})
	}
	if len(interrupted) != 3 {
		t.Errorf("the seeds miss a step of pruning: %v", interrupted)
	}
}

func TestCRD02PruningDuringAPartition(t *testing.T) {
	for _, away := range []time.Duration{time.Minute, 2 * Retention} {
		for _, confirmed := range []bool{false, true} {
			s := newSim(t, 1, 4)
			a, b, c, d := s.nodes[0], s.nodes[1], s.nodes[2], s.nodes[3]
			s.increment(a, "count", 1)
			s.increment(b, "count", 2)
			s.increment(d, "count", 20)
			s.increment(a, "cancelled", 1)
			s.run(3 * time.Second)
			d.dead = true
			s.announce(0)
			s.until("all confirm", func() bool { m, _ := a.mark(d); return !confirmed || len(m.seen) == 2 })
			c.cut = true
			s.update(a, "cancelled", func(*lattice.Writer, lattice.State) lattice.Value { return lattice.Value{} })
			s.run(away)
			if m, _ := a.mark(d); m.pruned() != confirmed {
				t.Fatalf("pruned = %t, want %t", m.pruned(), confirmed)
			}
			c.cut = false
			s.run(Retention + 10*time.Minute)
			s.want("count", 23)
			for _, n := range s.live() {
				if e := n.entry("count"); len(e.marks) > 0 || len(lattice.Nodes(e.State)) != 2 || n.entry("cancelled") != nil {
					t.Errorf("after %v: count %+v, deleted key %+v", away, e, n.entry("cancelled"))
				}
			}
		}
	}
}

func TestMajorityReadAfterTheClusterShrinks(t *testing.T) {
	s := newSim(t, 1, 5)
	writer, holder, reader := s.nodes[0], s.nodes[2], s.nodes[3]
	reader.cut, s.nodes[4].cut = true, true
	s.increment(writer, "count", 1)
	s.on(writer, func() { writer.Request("count", writer.typeOf("count"), Majority, false) })
	s.deliver()
	writer.dead, s.nodes[1].dead = true, true
	s.announce(0)
	s.on(reader, func() { reader.Request("count", reader.typeOf("count"), Majority, true) })
	if s.deliver(); !writer.done[1] || reader.done[1] {
		t.Fatalf("write done: %t; read done without the only holder: %t", writer.done[1], reader.done[1])
	}
	holder.cut = true
	s.until("the read ends", func() bool { return reader.done[1] })
	s.want("count", 1)
}

func TestTrafficFollowsTheDifference(t *testing.T) {
	s := newSim(t, 1, 3)
	cost := func(f func()) int {
		before := s.sent
		f()
		s.run(5 * time.Second)
		return s.sent - before
	}
	full := cost(func() {
		for i := range 5000 {
			s.increment(s.nodes[0], fmt.Sprint("c", i), 1)
		}
		for i := range 500 {
			s.include(s.nodes[0], fmt.Sprint(i), true)
		}
	})
	if idle := cost(func() {}); idle > 2000 {
		t.Errorf("idle traffic: %d bytes", idle)
	}
	if one := cost(func() { s.include(s.nodes[0], "new", true) }); one > int(s.nodes[0].entry("set").Size)/2 {
		t.Errorf("adding one element: %d bytes", one)
	}
	if lost := cost(func() { s.increment(s.nodes[1], "c7", 1); clear(s.nodes[1].selector.logs) }); lost > full/20 {
		t.Errorf("repairing one key: %d bytes; all keys took %d", lost, full)
	}
	s.want("c7", 2)
	s.add()
	s.announce(0)
	s.run(time.Second)
	if got, want := s.nodes[3].data.groups[0], s.nodes[0].data.groups[0]; got.sum != want.sum {
		t.Errorf("the new node has %d of %d keys", got.count, want.count)
	}
}

func TestDeltasOnALossyNetwork(t *testing.T) {
	tier.Need(t, tier.Full)
	for seed := range *seeds / 6 {
		s := newSim(t, seed, 4)
		s.faults = 0.3
		want := map[string]bool{}
		for range 200 {
			n, in := s.nodes[s.rand.IntN(4)], s.rand.IntN(4) > 0
			e := fmt.Sprint(n.id.UID, "/", s.rand.IntN(30))
			s.include(n, e, in)
			if want[e] = true; !in {
				delete(want, e)
			}
			s.run(time.Duration(s.rand.IntN(2)))
		}
		s.faults = 0
		s.run(2 * time.Minute)
		s.want("set", slices.Sorted(maps.Keys(want)))
	}
}

func TestStoredFormat(t *testing.T) {
	e := Entry{Key: "k", Type: &lattice.Type{Name: "GCounter", Shape: "c"}, State: lattice.Counter{{Node: 2, N: 3}}, Created: 4, Expires: 5, Durable: true}
	const want = "\x01\x01k\x08GCounter\x01c\x08\x0a\x01\x00\x01\x01\x00\x00\x00\x00\x00\x00\x00\x02\x03"
	if got := string(e.record()); got != want {
		t.Errorf("record = %q, want %q", got, want)
	}
}

func FuzzReceive(f *testing.F) {
	prepare := func(t testing.TB) *sim {
		s := newSim(t, 1, 2)
		n := s.nodes[0]
		s.include(n, "x", true)
		s.increment(n, "count", 1)
		s.now = s.now.Add(time.Second)
		s.on(n, func() {
			n.Request("set", n.typeOf("set"), All, false)
			n.Request("count", n.typeOf("count"), All, true)
			n.Tick()
		})
		return s
	}
	for _, p := range prepare(f).flights {
		f.Add(p.Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := prepare(t)
		n := s.nodes[0]
		n.Receive(s.nodes[1].id, data)
		n.Take()
		s.run(time.Second) // fails if the node passes on something invalid
	})
}

// Merging maps with removed keys depends on the order, but replicas must still end up equal.
func TestMapsConvergeAndKeepTheirValuesWhenPruned(t *testing.T) {
	keys := []string{"d", "ms", "mp"}
	for seed := range *seeds / 12 {
		s := newSim(t, seed, 4)
		s.faults = 0.2
		for range 200 {
			key, k, e := keys[s.rand.IntN(3)], fmt.Sprint(s.rand.IntN(8)), fmt.Sprint(s.rand.IntN(3))
			s.update(s.nodes[s.rand.IntN(4)], key, func(w *lattice.Writer, state lattice.State) lattice.Value {
				switch m, op := state.(lattice.Map), s.rand.IntN(5); {
				case op == 0:
					return m.Remove(w, k)
				case key == "mp":
					c, _ := m.Get(k).(lattice.PNCounter)
					return m.Store(w, k, c.Add(w, int64(op-2)).State)
				case op == 1:
					return m.Unbind(w, k, e)
				default:
					return m.Bind(w, k, e)
				}
			})
			s.run(time.Duration(s.rand.IntN(2)))
		}
		s.faults = 0
		s.run(3 * time.Minute)
		gone := s.nodes[3]
		gone.dead = true
		s.announce(0)
		s.run(4 * StableAfter)
		for _, key := range keys {
			s.want(key, plain(gone.entry(key).State))
			for _, n := range s.live() {
				if e := n.entry(key); e.digest != s.nodes[0].entry(key).digest || len(lattice.Remnants(e.State, n.peers.removed)) > 0 {
					t.Errorf("seed %d: %s differs or is not pruned on node %d", seed, key, n.id.UID)
				}
			}
		}
	}
}
