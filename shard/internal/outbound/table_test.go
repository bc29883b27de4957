package outbound

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestATableFindsWhatAMapWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var got table
	want, tokens := map[uint64]*Pending{}, []uint64(nil)
	for token, step := uint64(0), 0; step < 40_000 || len(tokens) > 0; step++ {
		if adds := step < 40_000 && random.IntN(5) < 3; adds || len(tokens) == 0 {
			token += 1 << random.IntN(8) // other peers get the tokens in between
			want[token], tokens = &Pending{token: token}, append(tokens, token)
			got.add(want[token])
			continue
		}
		i := random.IntN(len(tokens))
		gone := tokens[i]
		tokens = slices.Delete(tokens, i, i+1)
		if m := got.find(gone); m != want[gone] {
			t.Fatalf("step %d: token %d finds %v", step, gone, m)
		}
		got.remove(want[gone])
		delete(want, gone)
		if got.find(gone) != nil {
			t.Fatalf("step %d: token %d is still found", step, gone)
		}
		if step%1000 != 0 {
			continue
		}
		all := map[uint64]*Pending{}
		for m := range got.all {
			all[m.token] = m
		}
		if !maps.Equal(all, want) {
			t.Fatalf("step %d: the table has %d messages, want %d", step, len(all), len(want))
		}
	}
	if got.buckets != nil {
		t.Errorf("the emptied table keeps %d buckets", len(got.buckets))
	}
}

func TestEachShardHasItsOwnOutlet(t *testing.T) {
	for _, shards := range []int{1, 16, 32, 1000} {
		s := NewSender(Config{Shards: shards})
		for shard := -shards; shard < shards; shard++ {
			if o := s.outlets.of(s, shard); o.shard != shard || s.outlets.find(shard) != o {
				t.Fatalf("shard %d of %d has the outlet of %d", shard, shards, o.shard)
			}
		}
		for _, shard := range []int{-shards - 1, shards, 1 << 30} {
			if s.Begin(shard, "id", nil) != nil {
				t.Errorf("shard %d of %d takes a message", shard, shards)
			}
		}
	}
}
