package projection

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A skip names the event that follows a failing offset.
type skip struct {
	Shard, Entity               string
	Generation, After, Position int64
	Seq                         int64
}

// Skip passes over the event that [Status] names in its Failure, and waits until that is saved. The handler never gets
// the event, unless the projection is rebuilt. If no shard of a running projection is failing at that event, the error
// is [ErrNotFound].
func (p *Projection) Skip(ctx context.Context, entity string, seq int64) error {
	if p.sandbox != nil {
		return p.sandbox.skip(ctx, entity, seq)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*p.config.Timeout+storeTimeout)
	defer cancel()
	s, err := p.findFailing(ctx, entity, seq)
	if err != nil {
		return err
	}
	passed := func(o driver.Offset) bool { return o.Shard == s.Shard && o.Position >= s.Position }
	for {
		_ = p.workers.refs[workerOf(s.Shard, p.config.Workers)].Tell(ctx, signal{Skip: s}) // it is repeated
		if !wake.Sleep(ctx, checkpointEvery) {
			return fmt.Errorf("the event may still be skipped; its worker is busy: %w", ctx.Err())
		}
		offsets, _ := p.db.Offsets(ctx, p.id) // likewise
		if slices.ContainsFunc(offsets, passed) {
			return nil
		}
	}
}

func (p *Projection) findFailing(ctx context.Context, entity string, seq int64) (*skip, error) {
	status, err := p.Status(ctx)
	if err != nil {
		return nil, err
	}
	offsets, err := p.db.Offsets(ctx, p.id)
	if err != nil {
		return nil, err
	}
	for _, o := range offsets {
		if o.Failure == "" || status.Mode != driver.ProjectionRunning {
			continue
		}
		pages, err := p.db.ReadEvents(ctx, p.feed.Ring(), []driver.Offset{o}, 1)
		if err != nil {
			return nil, err
		}
		for _, e := range pages[0] {
			named := e.Entity == store.EntityKey(entity) || fmt.Sprintf("%.80s", e.Entity) == entity // as in the failure
			if named && e.Seq == seq {
				return &skip{Shard: o.Shard, Entity: e.Entity, Generation: status.Generation, After: o.Position, Position: e.Position, Seq: seq}, nil
			}
		}
	}
	return nil, fmt.Errorf("%w: %s is %s, and is not retrying event %d of %.80q", ErrNotFound, p.id.Name, status.Mode, seq, entity)
}

// skipRequested moves a shard past the requested event, if it is still failing there.
func (w *worker) skipRequested(ctx context.Context) error {
	s := w.skip.Swap(nil)
	if s == nil || s.Generation != w.status.Generation {
		return nil
	}
	c := w.progress.cursors[s.Shard]
	if c == nil || c.Failure == "" || c.Position != s.After {
		return nil
	}
	next := driver.Offset{Shard: c.Shard, Position: s.Position, Head: c.Head}
	if err := w.skipTo(ctx, []driver.Offset{next}); err != nil {
		return err
	}
	observe.Of(w.of.node).Meter(w.of.feed.Ring().Type).SkippedEvents.Add(1)
	w.of.node.Log().Warn("a projection has skipped an event", slog.String("projection", w.of.id.Name), slog.String("entity", s.Entity), slog.Int64("seq", s.Seq))
	return nil
}

// skipTo advances some shards without calling the handler.
func (w *worker) skipTo(ctx context.Context, offsets []driver.Offset) error {
	if _, err := w.apply(ctx, nil, offsets, nil); err != nil {
		return err
	}
	for _, o := range offsets {
		c := w.progress.cursors[o.Shard]
		*c = cursor{Offset: o, queued: c.queued, newest: c.newest}
		w.progress.unsaved[o.Shard] = o
	}
	return nil
}
