package engine

import (
	"math/bits"
	"time"
)

const (
	maxWriters = 16

	// A second writer lets the node and the server work at the same time, so it pays from a small load on.
	wideWrites = 32
	wideBytes  = 256 << 10

	// A further one needs this many writes, or wideBytes, for itself. A transaction costs the server as much as twenty.
	writesPerWriter = 64

	wideFor = 10 * time.Second // a change moves half of the shards to another writer, which has a cost
	// The first commit of a moved shard costs about three others, and writers that are rarely busy lose nothing by being apart.
	// So a width also lasts for this many writes, which keeps the moves of 1,000 shards at a few percent of the work.
	wideForWrites = 50_000
)

// A width is the number of shared writers that a type uses. It doubles and halves, so a writer hands shards to one
// other at a time.
type width struct {
	least, most int // powers of two
	current     int
	doubled     time.Time
	needed      time.Time // when the load last called for the current width
	writes      int       // since then, up to wideForWrites
}

func newWidth(least, processors int) width {
	most := min(max(processors, 2), maxWriters)
	return width{least: least, most: 1 << (bits.Len(uint(most)) - 1), current: least}
}

// A demand is the commits that a type's shared writers hold when one of them begins a batch.
type demand struct {
	writes, bytes int
	oldest        time.Time // when the first was submitted
}

func (d demand) needs(writers int) bool {
	if writers <= 2 {
		return d.writes >= wideWrites || d.bytes >= wideBytes
	}
	return d.writes >= writers*writesPerWriter || d.bytes >= writers*wideBytes
}

// observe doubles the width if the load needs that, and the commits from before the last doubling have ended.
func (w *width) observe(now time.Time, d demand) {
	if w.current < w.most && d.needs(2*w.current) && !d.oldest.Before(w.doubled) {
		w.current, w.doubled = 2*w.current, now
	}
	if d.needs(w.current) {
		w.needed, w.writes = now, 0
	}
}

// count takes a new write.
func (w *width) count(now time.Time) {
	if w.writes < wideForWrites {
		w.writes++
		return
	}
	w.shrink(now)
}

// shrink halves the width for each wideFor in which it was not needed.
func (w *width) shrink(now time.Time) {
	for w.current > w.least && now.Sub(w.needed) >= wideFor {
		w.current, w.needed = w.current/2, w.needed.Add(wideFor)
	}
}

// writerOf returns the index of a shard's writer.
func (w *width) writerOf(shard string) int {
	sum := uint(0)
	for _, b := range []byte(shard) {
		sum = 11*sum + uint(b)
	}
	return int(sum % uint(w.current))
}
