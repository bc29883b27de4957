// Package pekkoid has the forms that Pekko gives to slices and to the IDs of daemons. The test vectors define them, and
// no part of Troupe's runtime uses them.
package pekkoid

import (
	"errors"
	"fmt"
)

// The reasons for which an input is refused.
var (
	ErrNotADivisor = errors.New("the number of slice ranges must divide 1024")
	ErrDaemonID    = errors.New("a daemon id is NUMBER or REVISION|TOTAL|NUMBER")
)

// Slices is the fixed number of slices that persistence ids are spread over:
// the unit by which projections share the events of one entity type.
const Slices = 1024

// Slice returns the slice of a persistence id with this string hash, from 0 to Slices-1.
func Slice(hash int32) int {
	n := int(hash) % Slices
	return max(n, -n)
}

// A SliceRange is a run of slices, both ends included.
type SliceRange struct {
	First, Last int
}

// SliceRanges divides the slices into n ranges of one size, in order. n must
// divide [Slices], which means a power of two up to 1024.
func SliceRanges(n int) ([]SliceRange, error) {
	if n <= 0 || Slices%n != 0 {
		return nil, fmt.Errorf("%d slice ranges: %w", n, ErrNotADivisor)
	}
	size := Slices / n
	ranges := make([]SliceRange, n)
	for i := range ranges {
		ranges[i] = SliceRange{First: i * size, Last: (i+1)*size - 1}
	}
	return ranges, nil
}
