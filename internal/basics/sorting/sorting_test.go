package sorting

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// Nodes of different releases must agree on the order of equal elements too.
func TestTheOrderIsThatOfPackageSlices(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	byTens := func(a, b int) int { return cmp.Compare(a/10, b/10) }
	for n := range 300 {
		input := random.Perm(n)
		values, byIndex, stable := slices.Values(input), maps.Collect(slices.All(input)), slices.Clone(input)
		Stable(stable, byTens)
		for name, pair := range map[string][2][]int{
			"Collect": {Collect(values, byTens), slices.SortedFunc(values, byTens)},
			"Stable":  {stable, slices.SortedStableFunc(values, byTens)},
			"Keys":    {Keys(byIndex), slices.Sorted(values)},
		} {
			if !slices.Equal(pair[0], pair[1]) {
				t.Fatalf("%s of %v: got %v, want %v", name, input, pair[0], pair[1])
			}
		}
	}
}
