package store_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestMemoryListsALargeShardInOrder(t *testing.T) {
	ctx, m, as := t.Context(), store.NewMemory(), driver.Ownership{Shard: driver.Shard{Cluster: "c", Type: "t", ID: "1"}, Epoch: driver.Epoch{Term: 1}}
	random, live := rand.New(rand.NewPCG(1, 1)), map[string]bool{}
	for _, puts := range []int{9, 5, 0} { // of ten changes
		for range 30_000 {
			key := strconv.Itoa(random.IntN(4000))
			e, err := m.Get(ctx, as.Shard, key)
			if err == nil && random.IntN(10) < puts {
				_, err = m.Put(ctx, as, key, e.Revision, nil)
				live[key] = true
			} else if err == nil {
				_, err = m.Delete(ctx, as, key, e.Revision)
				delete(live, key)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		for e, err := range paging.Entries(ctx, m, as.Shard) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, e.Key)
		}
		if want := slices.Sorted(maps.Keys(live)); !slices.Equal(got, want) {
			t.Fatalf("Entries returned %d keys, want these %d in order: %.200q", len(got), len(want), want)
		}
	}
}
