package lattice

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// change applies a random operation to a state of some shape.
func change(r *rand.Rand, w *Writer, typ Type, s State) State {
	key := fmt.Sprint(r.IntN(12))
	switch v := s.(type) {
	case GSet:
		return v.Add(key).State
	case Set:
		if r.IntN(3) == 0 {
			return v.Remove(w, key).State
		}
		return v.Add(w, key).State
	case Map:
		if r.IntN(4) == 0 {
			return v.Remove(w, key).State
		}
		return v.Update(w, key, func(old State) State {
			if old == nil {
				old = typ.inner().Zero()
			}
			return change(r, w, typ.inner(), old)
		}).State
	default:
		return Register{Written: true, Time: r.Int64N(1000), Data: key}
	}
}

func TestASummaryFollowsEveryChange(t *testing.T) {
	for _, shape := range []string{"g", "s", "r", "d", "mr", "ms", "mg", "mmr", "mms"} {
		r, typ := rand.New(rand.NewPCG(1, 2)), Type{Shape: shape}
		writers := []*Writer{{Node: 2}, {Node: 4}}
		states := []State{typ.Zero(), typ.Zero()}
		summaries := []Summary{Summary{}.After(nil, states[0]), Summary{}.After(nil, states[1])}
		encodings, digests := map[uint64]string{}, map[string]uint64{}
		for range 1000 {
			i := r.IntN(2)
			next := change(r, writers[i], typ, states[i])
			if r.IntN(5) == 0 {
				next = next.Merge(states[1-i])
			}
			summaries[i], states[i] = summaries[i].After(states[i], next), next
			got, encoding := summaries[i], string(next.Append(nil))
			if want := (Summary{}).After(nil, next); got != want || got.Size != len(encoding) {
				t.Fatalf("shape %s: the summary is %v; want %v, of %d bytes", shape, got, want, len(encoding))
			}
			encodings[got.Digest], digests[encoding] = encoding, got.Digest
		}
		if len(encodings) != len(digests) {
			t.Errorf("shape %s: %d states have %d digests", shape, len(digests), len(encodings))
		}
		if got := summaries[0].After(states[0], nil); got != (Summary{}) {
			t.Errorf("shape %s: nil has the summary %v", shape, got)
		}
	}
}

func TestTheSummaryOfASmallChangeReadsLittle(t *testing.T) {
	cost := func(entries int) float64 {
		w, m := &Writer{Node: 2}, Map{}
		for i := range entries {
			m = m.Store(w, fmt.Sprint(i), Flag(true)).State.(Map)
		}
		before, next := Summary{}.After(nil, m), m.Store(w, "new", Flag(true)).State
		return testing.AllocsPerRun(1, func() { before.After(m, next) })
	}
	if small, large := cost(500), cost(5000); large > 3*small {
		t.Errorf("%v allocations for 500 entries, and %v for 5,000", small, large)
	}
}
