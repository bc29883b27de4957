package inbound

import (
	"maps"
	"testing"
)

// A request is closed both by its reply and by the return of its handler, which may race.
func TestARepeatedRemovalSparesTheNextRequestInItsPlace(t *testing.T) {
	var open openRequests
	place := open.add(1, 10)
	open.add(2, 20)
	open.remove(place, 1)
	open.remove(place, 1)
	open.add(3, -30)
	open.add(4, 40)
	open.remove(place, 1)
	if got, want := maps.Collect(open.all), map[uint64]int{2: 20, 3: -30, 4: 40}; !maps.Equal(got, want) || open.len() != len(want) {
		t.Errorf("the %d open requests are %v, want %v", open.len(), got, want)
	}
}

func TestEachShardHasItsOwnLastToken(t *testing.T) {
	last, want := lastTokens{}, map[int]uint64{}
	for shard := -40; shard < 40; shard += 3 {
		want[shard] = uint64(100 + shard)
		last.set(shard, want[shard])
	}
	if got := maps.Collect(last.all); !maps.Equal(got, want) || last.of(-1) != 99 || last.of(0) != 0 || last.of(500) != 0 {
		t.Errorf("got %v, want %v", got, want)
	}
}
