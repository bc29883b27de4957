//go:build full || acceptance

package postgres

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

func TestLargeLoadsAreDividedAmongStatements(t *testing.T) {
	s, ctx := opened(t, fresh(t)), t.Context()
	size := func(i int) int { return []int{10, 300 << 10, 10, 3 << 20}[i%4] }
	queries := make([]driver.Query, 32)
	for i := range queries {
		w := stateOf(fmt.Sprint(i, "/1"), 1)
		w.Snapshot.Data = bytes.Repeat([]byte{byte(i)}, size(i))
		queries[i] = driver.Query{Entity: w.Entity, Limit: 1, Snapshot: true}
		must(t, s.Claim(ctx, w.Ownership))
		must(t, s.Commit(ctx, driver.Batch{Writer: "w", Number: int64(i + 1), Writes: []driver.Write{w}}))
	}
	before := s.data.conns.Stat().AcquireCount()
	found, err := s.Load(ctx, new(stateOf("0/1", 1)).TypeID(), queries)
	must(t, err)
	for i, h := range found {
		if h.Head != 1 || !bytes.Equal(h.Snapshot.Data, bytes.Repeat([]byte{byte(i)}, size(i))) {
			t.Errorf("entity %d is at %d, with %d bytes", i, h.Head, len(h.Snapshot.Data))
		}
	}
	if n := s.data.conns.Stat().AcquireCount() - before; n < 4 || n > 16 {
		t.Errorf("26 MiB were read in %d requests; want at most 8 MiB in each, and none for a small state", n)
	}
}
