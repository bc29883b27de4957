package projection

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store/driver"
)

// After a change of the shard count, an entity's older events are in one shard and its newer ones in
// another, perhaps with another worker. So no worker reads beyond a cut until all have reached it.

const beforeCut = " (it precedes a change of the shard count, so the later events of all shards wait for it)"

// A barrier holds the cuts of the source, and how many of them all workers have reached.
type barrier struct {
	cuts   shardlayout.Cuts
	passed int
}

// next returns the cut that limits reading, or nil.
func (b *barrier) next() shardlayout.Cut {
	if b.passed < len(b.cuts.All) {
		return b.cuts.All[b.passed]
	}
	return nil
}

// advance passes the cuts that the positions of all shards have reached.
func (b *barrier) advance(positions map[string]int64) {
	for ; b.passed < len(b.cuts.All); b.passed++ {
		for shard, last := range b.next() {
			if positions[shard] < last {
				return
			}
		}
	}
}

// updateBarrier sets the cut that the worker must not read beyond. A sink's own offsets override the
// saved ones, because a restored read model goes back to them.
func (w *worker) updateBarrier(ctx context.Context, saved []driver.Offset) error {
	err := w.barrier.cuts.Update(ctx, w.of.node.Store(), w.of.feed.Ring())
	if err != nil {
		return err
	}
	if w.barrier.next() != nil {
		positions, err := w.sink.positions(ctx, w.status.Generation)
		if err != nil {
			return fmt.Errorf("read the offsets of the read model: %w", err)
		}
		if positions == nil {
			positions = positionsOf(saved)
		}
		w.barrier.advance(positions)
	}
	w.progress.cut = w.barrier.next()
	return nil
}

func positionsOf(offsets []driver.Offset) map[string]int64 {
	positions := make(map[string]int64, len(offsets))
	for _, o := range offsets {
		positions[o.Shard] = o.Position
	}
	return positions
}

// held reports whether a shard has nothing to do before the cut is passed.
func (p *progress) held(c *cursor) bool {
	return p.cut != nil && c.Position >= p.cut[c.Shard] && c.Failure == ""
}

// clip removes the events beyond the cut. The shorter pages would make the shards that were not read to
// their end look complete, so those go back to the queue.
func (p *progress) clip(r read, pages [][]driver.ShardEvent) (read, [][]driver.ShardEvent) {
	if p.cut == nil {
		return r, pages
	}
	complete, lastClipped := r.complete(pages), -1
	for i, page := range pages {
		for len(page) > 0 && page[len(page)-1].Position > p.cut[r.after[i].Shard] {
			page, lastClipped = page[:len(page)-1], i
		}
		pages[i] = page
	}
	if lastClipped < 0 {
		return r, pages
	}
	complete = max(complete, lastClipped+1)
	for _, o := range r.after[complete:] {
		p.wake(o.Shard)
	}
	r.after = r.after[:complete]
	return r, pages[:complete]
}
