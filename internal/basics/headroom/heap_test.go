package headroom

import (
	"math"
	"os"
	"testing"
)

func TestTheUsableHeapFollowsTheContainerWithoutGOMEMLIMIT(t *testing.T) {
	const unset, none = math.MaxInt64, math.MaxUint64
	page := uint64(os.Getpagesize())
	rounded := 1e9 / page * page
	for _, c := range []struct{ goLimit, container, gogc, want uint64 }{
		{800, 1000, 100, 800},
		{1e9, rounded, 100, rounded},
		{1 << 30, rounded, 100, rounded / 200 * 90},
		{800, none, 100, 800},
		{unset, none, 100, unset},
		{unset, 1000, 100, 450},
		{2000, 1000, 100, 450},
		{unset, 1000, 400, 180},
		{unset, 1000, none, 1000},
	} {
		if got := usableHeap(c.goLimit, c.container, c.gogc); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
