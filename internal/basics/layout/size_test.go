package layout

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestSize(t *testing.T) {
	const n, limit = 100_000, 1 << 30
	type text struct {
		At     time.Time
		Body   string
		Hidden []byte `cbor:"-"`
	}
	type list struct{ A, B *list }
	long := strings.Repeat("x", n)
	for _, v := range []any{
		long,
		text{Body: long, Hidden: make([]byte, n)},
		&text{Body: long},
		[]text{{Body: long}},
		struct{ P *string }{&long},
		map[string]any{"k": long},
		make([]int32, n/4),
		[1]string{long},
	} {
		if got := Size(SizerOf(reflect.TypeOf(v)), v, limit); got < n || got > n+200 {
			t.Errorf("Size of %T = %d, want about %d", v, got, n)
		}
	}
	cycle := new(list)
	cycle.A, cycle.B = cycle, cycle
	if got := Size(SizerOf(reflect.TypeOf(cycle)), cycle, limit); got < limit {
		t.Errorf("Size of a cycle = %d, want the limit", got)
	}
	s, v := SizerOf(reflect.TypeFor[text]()), text{Body: long}
	if allocs := testing.AllocsPerRun(10, func() { Size(s, v, limit) }); allocs > 0 {
		t.Errorf("Size of a flat struct allocates %v times", allocs)
	}
}
