package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestWidthFollowsProcessorsAndLoad(t *testing.T) {
	now := time.Now()
	for _, c := range []struct{ processors, writes, bytes, want int }{
		{16, 31, 0, 1},
		{1, 32, 0, 2},
		{2, 5000, 0, 2},
		{16, 255, 0, 2},
		{16, 256, 0, 4},
		{16, 1000, 0, 8},
		{6, 5000, 0, 4},
		{16, 5000, 0, 16},
		{128, 50_000, 0, 16},
		{16, 8, 1 << 20, 4},
	} {
		w := newWidth(1, c.processors)
		for range 10 {
			w.observe(now, demand{c.writes, c.bytes, now})
		}
		if w.current != c.want {
			t.Errorf("%+v: %d writers", c, w.current)
		}
	}
}

func TestWidthChangesOneStepAtATime(t *testing.T) {
	w, start := newWidth(2, 16), time.Now()
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	for _, step := range []struct{ now, oldest, writes, want int }{
		{1, 0, 5000, 4},
		{2, 0, 5000, 4},
		{3, 2, 5000, 8},
		{4, 4, 5000, 16},
		{13, 13, 600, 16},
		{14, 14, 600, 8},
		{23, 23, 600, 8},
		{32, 32, 1, 8},
		{33, 33, 1, 4},
		{1000, 1000, 1, 2},
	} {
		w.shrink(at(step.now))
		w.observe(at(step.now), demand{writes: step.writes, oldest: at(step.oldest)})
		if w.current != step.want {
			t.Fatalf("%+v: %d writers", step, w.current)
		}
	}
}

// With several nodes, each may have every second, third or fourth shard.
func TestShardsAreSpreadOverWriters(t *testing.T) {
	w := width{current: 8}
	for nodes := 1; nodes <= 4; nodes++ {
		counts := make([]int, w.current)
		for shard := 0; shard < 1000; shard += nodes {
			counts[w.writerOf(strconv.Itoa(shard))]++
		}
		if 2*slices.Max(counts) > 3*slices.Min(counts) {
			t.Errorf("%d nodes: the writers have %v shards", nodes, counts)
		}
	}
}

func TestALightLoadMovesNoShardsAfterABurst(t *testing.T) {
	w, now := newWidth(1, 2), time.Now()
	for range 2 * wideForWrites {
		w.count(now)
		w.observe(now, demand{writes: wideWrites, oldest: now})
	}
	for i := range wideForWrites + 1 {
		if w.current != 2 {
			t.Fatalf("after %d writes, the width is %d; want 2", i, w.current)
		}
		w.count(now.Add(time.Hour))
	}
	if w.current != 1 {
		t.Errorf("the width stays at %d", w.current)
	}
}
