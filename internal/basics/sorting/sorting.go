// Package sorting sorts as package slices does, but without compiling the algorithm again for each
// type in each package; see "Generic code is a thin shell" in docs/design/foundations.md. A call
// allocates, so hot paths use package slices.
package sorting

import (
	"cmp"
	"iter"
	"sort"
)

// Func is slices.SortFunc.
//
//go:noinline
func Func[E any](s []E, compare func(a, b E) int) {
	if len(s) > 1 {
		sort.Slice(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
	}
}

// Stable is slices.SortStableFunc.
//
//go:noinline
func Stable[E any](s []E, compare func(a, b E) int) {
	if len(s) > 1 {
		sort.SliceStable(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
	}
}

// Ascending is slices.Sort.
//
//go:noinline
func Ascending[E cmp.Ordered](s []E) {
	if len(s) > 1 {
		sort.Slice(s, func(i, j int) bool { return cmp.Less(s[i], s[j]) })
	}
}

// Collect is slices.SortedFunc.
//
//go:noinline
func Collect[E any](seq iter.Seq[E], compare func(a, b E) int) (s []E) {
	for e := range seq {
		s = append(s, e)
	}
	Func(s, compare)
	return s
}

// Keys returns the keys of a map in ascending order, or nil if it is empty.
//
//go:noinline
func Keys[K cmp.Ordered, V any](m map[K]V) (keys []K) {
	for k := range m {
		keys = append(keys, k)
	}
	Ascending(keys)
	return keys
}
