package window

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestMessagesArriveOnceAndInOrderOverALossyLink(t *testing.T) {
	for seed := range uint64(200) {
		rng, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1000, 0)
		var out Out[uint64]
		var in In
		var sent, got uint64
		for step := 0; step < 300 || out.Len() > 0; step++ {
			arrives := func() bool { return step >= 300 || rng.IntN(5) > 0 }
			send := func(n, after uint64) {
				if !arrives() {
					return
				}
				switch in.Arrive(n, after) {
				case New:
					got++
					if got != n {
						t.Fatalf("seed %d: message %d arrives as number %d", seed, n, got)
					}
					in.Handled(n)
					if arrives() {
						out.Confirm(Range{n, n}, func(uint64) {})
					}
				case Gap:
					if from, tell := in.Missing(); tell && arrives() {
						out.Again(from)
					}
				case Repeat:
				}
			}
			for k, after := out.Next(); k != nil; k, after = out.Next() {
				n := k.Number
				out.Sent(k)
				send(n, after)
			}
			if step < 300 {
				sent++
				send(out.Add(sent))
			}
			if now = now.Add(100 * time.Millisecond); out.Tick(now, time.Second, 2*time.Second) && arrives() {
				first, last, _ := out.Span()
				done, again := in.Asked(first, last)
				for _, r := range done {
					out.Confirm(r, func(uint64) {})
				}
				out.Heard(len(done) > 0)
				if again > 0 {
					out.Again(again)
				}
			}
			if step > 1000 {
				t.Fatalf("seed %d: %d messages are still kept", seed, out.Len())
			}
		}
		if got != sent {
			t.Errorf("seed %d: %d of %d messages have arrived", seed, got, sent)
		}
	}
}

func TestSet(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var s Set
		in := map[uint64]bool{}
		for range 60 {
			n := 1 + rng.Uint64N(20)
			switch rng.IntN(8) {
			case 1, 2, 3:
				if got := s.Remove(n); got != in[n] {
					t.Fatalf("remove %d of %v: %v", n, s, got)
				}
				delete(in, n)
			default:
				s.Add(n)
				in[n] = true
			}
			var out Set
			for n := uint64(3); n <= 17; n++ {
				if !in[n] {
					out.Add(n)
				}
			}
			if got, want := s.Without(Range{3, 17}), out.ranges; !slices.Equal(got, want) {
				t.Fatalf("3 to 17 without %v is %v, want %v", s, got, want)
			}
			if s.Len() != uint64(len(in)) || s.Has(n) != in[n] {
				t.Fatalf("%v has %d numbers and %d: %v; want those of %v", s, s.Len(), n, s.Has(n), in)
			}
			for i := 1; i < len(s.ranges); i++ {
				if s.ranges[i].Lo <= s.ranges[i-1].Hi+1 {
					t.Fatalf("%v has more ranges than it needs", s)
				}
			}
		}
	}
}
