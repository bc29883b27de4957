package projection

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// After a restore or an asynchronous failover, the database gives the positions of lost events to
// new ones. A worker therefore confirms that the event at each of its offsets is still the one that
// it handled, after it reads and before it saves. The store repeats that check as it saves, because
// the next worker has no earlier time to compare, and must trust the stored offset. A read model may
// not go back together with the store, so its own offsets have their times; see sinkOffsets.

// confirm takes the stored time at a cursor's position, and reports whether it is the same event.
func (c *cursor) confirm(stored driver.EventTime) bool {
	if c.time == driver.EventUnwritten {
		c.time = stored
		c.newest = max(c.newest, stored) // EventDeleted is negative
	}
	return isSameEvent(c.time, stored)
}

func isSameEvent(handled, stored driver.EventTime) bool {
	return handled != driver.EventUnwritten && (stored == handled || stored == driver.EventDeleted)
}

// readTimes returns the time of the event at each offset. Without a Witness, a missing event counts as deleted.
func (p *Projection) readTimes(ctx context.Context, at []driver.Offset) ([]driver.EventTime, error) {
	if db, ok := p.db.(driver.Witness); ok && len(at) > 0 {
		return db.EventTimes(ctx, p.feed.Ring(), at)
	}
	times := slices.Repeat([]driver.EventTime{driver.EventDeleted}, len(at))
	for i, o := range at {
		pages, err := p.db.ReadEvents(ctx, p.feed.Ring(), []driver.Offset{{Shard: o.Shard, Position: o.Position - 1}}, 1)
		if err != nil {
			return nil, err
		}
		if len(pages[0]) > 0 && pages[0][0].Position == o.Position {
			times[i] = timeOf(pages[0][0])
		}
	}
	return times, nil
}

func (w *worker) eventTimes(ctx context.Context, at []driver.Offset) ([]driver.EventTime, error) {
	db, ok := w.of.db.(driver.Witness)
	if !ok || len(at) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return db.EventTimes(ctx, w.of.feed.Ring(), at)
}

// diverged returns those of the cursors whose last event the database has lost.
func (w *worker) diverged(ctx context.Context, at []driver.Offset) (lost []*cursor, err error) {
	at = slices.DeleteFunc(slices.Clone(at), func(o driver.Offset) bool { return o.Position == 0 })
	times, err := w.eventTimes(ctx, at)
	for i := 0; err == nil && i < len(times); i++ {
		if c := w.progress.cursors[at[i].Shard]; !c.confirm(times[i]) {
			lost = append(lost, c)
		}
	}
	return lost, err
}

// verify returns an error, and so causes a reload, if one of the cursors has diverged.
func (w *worker) verify(ctx context.Context, at []driver.Offset) error {
	lost, err := w.diverged(ctx, at)
	if len(lost) > 0 {
		return lost[0].lostError()
	}
	return err
}

func (c *cursor) lostError() error {
	return fmt.Errorf("%w: it has lost the event at position %d of shard %.80q", store.ErrRewound, c.Position, c.Shard)
}

// verifyCheckpoint is verify for those offsets that the store will not check as it saves them.
func (w *worker) verifyCheckpoint(ctx context.Context, offsets []driver.Offset) error {
	times := w.progress.timesAt(offsets)
	return w.verify(ctx, slices.DeleteFunc(slices.Clone(offsets), func(o driver.Offset) bool { return w.storeChecks && times[o.Shard] != 0 }))
}

// verifyRead confirms the offsets of a read, with a query only where its pages lack the evidence. It also confirms that
// the positions which the read passes over are those of deleted events.
func (w *worker) verifyRead(ctx context.Context, r read, pages [][]driver.ShardEvent) error {
	var unconfirmed []driver.Offset
	for i, o := range r.after {
		if o.Position == 0 || len(pages[i]) == 0 || pages[i][0].Previous == 0 {
			unconfirmed = append(unconfirmed, o)
			continue
		}
		w.storeChecks = true
		c := w.progress.cursors[o.Shard]
		same := c.confirm(pages[i][0].Previous)
		if !same {
			return c.lostError()
		}
	}
	if err := w.verify(ctx, unconfirmed); err != nil {
		return err
	}
	times, err := w.eventTimes(ctx, r.passedOver(pages))
	if err == nil && slices.ContainsFunc(times, func(t driver.EventTime) bool { return t != driver.EventDeleted }) {
		return errors.New("the last position of a shard has changed")
	}
	return err
}

// passedOver returns the offsets that advance beyond the last event read.
func (r read) passedOver(pages [][]driver.ShardEvent) (passed []driver.Offset) {
	for i, o := range r.after[:r.complete(pages)] {
		if n := len(pages[i]); n > 0 {
			o.Position = pages[i][n-1].Position
		}
		if o.Head > o.Position {
			passed = append(passed, driver.Offset{Shard: o.Shard, Position: o.Head})
		}
	}
	return passed
}

// repair moves each diverged cursor back to the last event that the database has kept.
func (w *worker) repair(ctx context.Context) error {
	for _, c := range w.progress.cursors {
		c.Head = 0 // the scan that follows reads it again
	}
	lost, err := w.diverged(ctx, w.progress.offsets())
	if len(lost) == 0 {
		return err
	}
	evidence := lost[0].lostError()
	w.of.node.Log().Error("the database has lost events that a projection has handled; continuing after the last one kept",
		slog.String("projection", w.of.id.Name), slog.Int("shards", len(lost)), slog.Any("error", evidence))
	observe.Of(w.of.node).Rewound("projection "+w.of.id.Name+" goes back, and may have applied events that no longer exist", evidence)
	reading, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	stored, err := w.of.db.Offsets(reading, w.of.id)
	if err != nil {
		return err
	}
	saved := map[string]int64{}
	for _, o := range stored {
		saved[o.Shard] = min(o.Position, o.Head)
	}
	for _, c := range lost {
		from, err := w.anyKept(ctx, c, min(saved[c.Shard], c.Position-1))
		if err != nil {
			return err
		}
		kept, err := w.lastKept(ctx, c, from)
		if err != nil {
			return err
		}
		w.progress.moveBack(c, kept)
	}
	return nil
}

// anyKept goes back from a saved position until its event is one that the cursor has handled. If the store ignores
// Checkpoint.Times, a checkpoint that was in flight during the restore saves the position of a lost event.
func (w *worker) anyKept(ctx context.Context, c *cursor, saved int64) (int64, error) {
	if c.newest == 0 {
		return saved, nil
	}
	var at []driver.Offset
	for back := int64(0); back < saved; back = 2*back + 1 {
		at = append(at, driver.Offset{Shard: c.Shard, Position: saved - back})
	}
	times, err := w.eventTimes(ctx, at)
	if err != nil {
		return 0, err
	}
	for i, stored := range times {
		if stored > driver.EventUnwritten && stored <= c.newest {
			return at[i].Position, nil
		}
	}
	return 0, nil
}

func timeOf(e driver.ShardEvent) driver.EventTime { return driver.EventTime(e.Time.UnixMicro()) }

// lastKept reads on from a position while the events are no newer than the cursor's lost one.
func (w *worker) lastKept(ctx context.Context, c *cursor, position int64) (int64, error) {
	for {
		reading, cancel := context.WithTimeout(ctx, storeTimeout)
		pages, err := w.of.db.ReadEvents(reading, w.of.feed.Ring(), []driver.Offset{{Shard: c.Shard, Position: position}}, driver.MaxPage)
		cancel()
		if err != nil || len(pages[0]) == 0 {
			return position, err
		}
		for _, e := range pages[0] {
			if e.Position >= c.Position || timeOf(e) > c.newest {
				return position, nil
			}
			position = e.Position
		}
	}
}

// lowerSink moves a sink's own offsets back to the repaired ones. It changes positions to match.
func (w *worker) lowerSink(ctx context.Context, positions map[string]int64) error {
	var lower []driver.Offset
	for shard, kept := range w.progress.movedBack {
		if positions[shard] > kept {
			lower = append(lower, driver.Offset{Shard: shard, Position: kept})
		}
	}
	if len(lower) > 0 {
		if _, err := w.sink.apply(ctx, nil, lower, nil); err != nil {
			return err
		}
	}
	for _, o := range lower {
		positions[o.Shard] = o.Position
	}
	clear(w.progress.movedBack)
	return nil
}
