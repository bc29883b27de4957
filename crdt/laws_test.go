package crdt_test

import (
	"math/rand/v2"
	"testing"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/crdt/crdttest"
)

type (
	writer = *crdt.Writer
	random = *rand.Rand
	ints   = crdt.ORSet[int]
)

func changeSet(r random, w writer, s ints) ints {
	switch n := r.IntN(10); {
	case n == 0:
		return s.Clear()
	case n < 4:
		return s.Remove(w, r.IntN(5))
	}
	return s.Add(w, r.IntN(5))
}

func TestLaws(t *testing.T) {
	crdttest.Laws(t, changeSet)
	crdttest.Laws(t, func(r random, w writer, c crdt.GCounter) crdt.GCounter { return c.Add(w, r.Uint64N(3)) })
	crdttest.Laws(t, func(r random, w writer, c crdt.PNCounter) crdt.PNCounter { return c.Add(w, r.Int64N(5)-2) })
	crdttest.Laws(t, func(r random, _ writer, s crdt.GSet[int]) crdt.GSet[int] { return s.Add(r.IntN(99)) })
	crdttest.Laws(t, func(_ random, _ writer, f crdt.Flag) crdt.Flag { return f.SwitchOn() })
	crdttest.Laws(t, func(r random, w writer, v crdt.LWWRegister[int]) crdt.LWWRegister[int] {
		return v.SetAt(w, r.Int(), r.Int64N(5)-2)
	})
}
