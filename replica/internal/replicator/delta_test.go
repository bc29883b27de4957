package replicator

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// A confirmedWrite is a Majority write of the key "set" that has been started.
type confirmedWrite struct {
	by      *simNode
	id      uint64
	written lattice.State
}

func (s *sim) includeConfirmed(n *simNode, element string, in bool) confirmedWrite {
	w := confirmedWrite{by: n}
	s.on(n, func() {
		e, err := n.Begin("set", n.typeOf("set"))
		if err != nil {
			s.t.Fatal(err)
		}
		change := e.State.(lattice.Set).Remove
		if in {
			change = e.State.(lattice.Set).Add
		}
		v := change(&e.Writer, element)
		e.State, e.Delta = v.State, v.Delta
		if err := n.Commit(e); err != nil {
			s.t.Fatal(err)
		}
		n.End("set")
		w.id, w.written = n.RequestDelta(e, Majority), n.entry("set").State
	})
	return w
}

// holders counts the nodes whose copy of the set includes all of written.
func (s *sim) holders(written lattice.State) (count int) {
	for _, n := range s.nodes {
		if held := n.entry("set").State; bytes.Equal(held.Merge(written).Append(nil), held.Append(nil)) {
			count++
		}
	}
	return count
}

func simWithALargeSet(t *testing.T, seed uint64, nodes int) *sim {
	s := newSim(t, seed, nodes)
	for i := range 40 {
		s.include(s.nodes[0], fmt.Sprint(i), true)
	}
	s.run(5 * time.Second)
	return s
}

// Elements from 10 on are added again but never removed, so no delta may make one disappear.
func TestAMajorityHoldsEachConfirmedDelta(t *testing.T) {
	for seed := range *seeds / 3 {
		s := simWithALargeSet(t, seed, 3+int(seed%3))
		s.faults = 0.1 * float64(seed%4)
		var pending []confirmedWrite
		for step := 0; step < 100 || len(pending) > 0; step++ {
			n, element := s.nodes[s.rand.IntN(len(s.nodes))], s.rand.IntN(40)
			in := element >= 10 || s.rand.IntN(2) == 0
			switch action := s.rand.IntN(8); {
			case step > 1000:
				t.Fatalf("seed %d: %d writes are never confirmed", seed, len(pending))
			case step >= 100 || action == 0:
				s.run(roundInterval)
			case action == 1:
				s.include(n, fmt.Sprint(element), in)
			case action < 5:
				pending = append(pending, s.includeConfirmed(n, fmt.Sprint(element), in))
			}
			for range min(len(s.flights), s.rand.IntN(12)) {
				s.deliverOne(s.rand.IntN(len(s.flights)))
				pending = s.checkConfirmed(seed, pending)
			}
			pending = s.checkConfirmed(seed, pending)
		}
	}
}

// deliverOne delivers a packet out of order.
func (s *sim) deliverOne(i int) {
	f := s.flights[i]
	s.flights = slices.Delete(s.flights, i, i+1)
	to := s.nodes[f.To.UID]
	s.on(to, func() { to.Receive(f.from.id, f.Data) })
}

// checkConfirmed checks the copies and the writes that have ended, and returns the other writes.
func (s *sim) checkConfirmed(seed uint64, pending []confirmedWrite) []confirmedWrite {
	for _, n := range s.nodes {
		set := n.entry("set").State.(lattice.Set)
		for i := 10; i < 40; i++ {
			if !set.Has(fmt.Sprint(i)) {
				s.t.Fatalf("seed %d: node %d has lost element %d", seed, n.id.UID, i)
			}
		}
	}
	return slices.DeleteFunc(pending, func(w confirmedWrite) bool {
		done := w.by.done[w.id]
		if done && 2*s.holders(w.written) <= len(s.nodes) {
			s.t.Fatalf("seed %d: only %d of %d nodes hold a confirmed write", seed, s.holders(w.written), len(s.nodes))
		}
		return done
	})
}

func TestAPeerThatMissedADeltaCatchesUpWithTheNextWrite(t *testing.T) {
	s := simWithALargeSet(t, 1, 3)
	writer := s.nodes[0]
	for _, late := range s.nodes[1:] { // One of them answers after the write has ended.
		late.cut = true
		s.includeConfirmed(writer, "missed", true)
		s.deliver()
		late.cut = false
		w := s.includeConfirmed(writer, "next", true)
		s.deliver()
		if holders := s.holders(w.written); !writer.done[w.id] || holders != 3 {
			t.Errorf("confirmed: %t; %d nodes hold the write, want 3", writer.done[w.id], holders)
		}
	}
}
