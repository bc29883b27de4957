// Package seeded draws the inputs of property tests. It takes the place of a library, which
// `go mod tidy` would download for every user of a package with such a test.
package seeded

import (
	"math"
	"math/rand/v2"
	"testing"
	"unicode"
)

const seeds = 300

// A Source draws values, and prefers the ends of their ranges.
type Source struct{ random *rand.Rand }

// Check calls property with one Source for each seed, until the test fails.
func Check(t *testing.T, property func(Source)) {
	t.Helper()
	var seed uint64
	defer func() {
		if seed < seeds {
			t.Logf("the property failed with seed %d", seed)
		}
	}()
	for ; seed < seeds; seed++ {
		property(Source{rand.New(rand.NewPCG(seed, 0))})
		if t.Failed() {
			return
		}
	}
}

// Bool returns true or false.
func (s Source) Bool() bool { return s.random.IntN(2) == 0 }

// Int returns a number from lo to hi, both included.
func (s Source) Int(lo, hi int) int {
	within := s.random.IntN(hi - lo + 1)
	return OneOf(s, lo, hi, lo+within/8, lo+within, lo+within, lo+within)
}

// Float returns a number from lo to hi, both included.
func (s Source) Float(lo, hi float64) float64 {
	within := lo + (hi-lo)*s.random.Float64()
	return OneOf(s, lo, hi, within, within, within, within)
}

// Bits returns a number of any magnitude. Converted to a signed or shorter type, it covers that too.
func (s Source) Bits() uint64 {
	shift := s.random.IntN(64)
	n := OneOf(s, s.random.Uint64(), s.random.Uint64(), math.MaxUint64) >> shift
	return OneOf(s, n, n+1, ^n)
}

// Bytes returns up to 300 bytes.
func (s Source) Bytes() []byte {
	return SliceOf(s, 300, func() byte { return byte(s.random.Uint32()) })
}

// Text returns valid UTF-8.
func (s Source) Text() string {
	return string(SliceOf(s, 30, func() rune { return rune(s.Int(0, OneOf[int](s, unicode.MaxASCII, unicode.MaxRune))) }))
}

// OneOf returns one of the values.
func OneOf[T any](s Source, values ...T) T { return values[s.random.IntN(len(values))] }

// SliceOf returns up to limit elements, and never nil.
func SliceOf[T any](s Source, limit int, element func() T) []T {
	all := make([]T, s.Int(0, limit))
	for i := range all {
		all[i] = element()
	}
	return all
}
