package projection

import (
	"context"
	"log/slog"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store/driver"
)

// The store retains deleted events for a registered projection, so a gap in a shard's positions is older than the projection.
// Deleted entities leave gaps too. Only KeepEvents leaves an entity whose stored events lack their beginning.

const (
	// maxSeen bounds progress.seen.
	maxSeen = 100_000
	// snapshotsAtOnce bounds the snapshots in one request, because each can hold a large state.
	snapshotsAtOnce = 250
)

// firstAfterGap returns each entity's first event in a backlog, if a gap precedes it that could hide its earlier events. A later
// event says nothing, because the ones before it may have been pruned while they waited for the projection.
func (p *progress) firstAfterGap(r read, pages [][]driver.ShardEvent) (first []driver.ShardEvent) {
	seen := p.seen
	if seen == nil || len(seen) > maxSeen {
		seen = map[string]bool{}
	}
	for i, page := range pages {
		c := p.cursors[r.after[i].Shard]
		for n, e := range page {
			c.hasGap = c.hasGap || e.Position > c.Position+int64(n)+1
			if c.hasGap && e.Seq > 1 && !seen[e.Entity] {
				first = append(first, e)
			}
			seen[e.Entity] = true
		}
	}
	p.seen = seen
	if isLast := len(p.queue) == 0 && r.complete(pages) == len(pages); isLast {
		p.seen = nil
	}
	return first
}

// findPruned returns an entity whose events before the given one have been pruned, if there is one.
func (p *Projection) findPruned(ctx context.Context, events []driver.ShardEvent) (entity string, found bool, _ error) {
	db, queries := p.node.Store(), make([]driver.Query, len(events))
	for i, e := range events {
		queries[i] = driver.Query{Entity: e.Entity, After: e.Seq - 2, Limit: 1}
	}
	previous, err := db.Load(ctx, p.feed.Ring(), queries)
	if err != nil {
		return "", false, err
	}
	var oldest []driver.ShardEvent // no earlier event of their entities is stored
	for i, e := range events {
		if stored := previous[i].Events; len(stored) > 0 && stored[0].Seq >= e.Seq {
			oldest = append(oldest, e)
		}
	}
	for part := range slices.Chunk(oldest, snapshotsAtOnce) {
		if entity, found, err := p.findLateStart(ctx, part); found || err != nil {
			return entity, found, err
		}
	}
	return "", false, nil
}

// findLateStart returns an entity whose history began before the given event, if there is one. An entity that was created after a
// deletion or a purge does not begin with event 1, but after its snapshot's Origin.
func (p *Projection) findLateStart(ctx context.Context, events []driver.ShardEvent) (entity string, found bool, _ error) {
	queries := make([]driver.Query, len(events))
	for i, e := range events {
		queries[i] = driver.Query{Entity: e.Entity, Limit: 1, Snapshot: true}
	}
	histories, err := p.node.Store().Load(ctx, p.feed.Ring(), queries)
	if err != nil {
		return "", false, err
	}
	for i, e := range events {
		if histories[i].Snapshot.Origin+1 < e.Seq {
			return e.Entity, true, nil
		}
	}
	return "", false, nil
}

// reportPruned sets Status.MissedPruned if a read shows that. A failure is only logged, because the report must not stop the projection.
// It also checks an event-sourced type without KeepEvents, because an earlier version of the program may have had that option.
func (w *worker) reportPruned(ctx context.Context, r read, pages [][]driver.ShardEvent) {
	if (*engine.Feed)(w.of.feed).HasStates() || w.status.MissedPruned {
		return
	}
	first := w.progress.firstAfterGap(r, pages)
	if len(first) == 0 {
		return
	}
	entity, found, err := w.of.findPruned(ctx, first)
	if found {
		w.warnings.Warn("the projection began without events that KeepEvents had pruned, so its read model may be incomplete", "pruned",
			slog.String("projection", w.of.id.Name), slog.String("entity", entity))
		err = w.of.replaceEntry(ctx, missedPruned, "", func() ([]byte, error) { return []byte("true"), nil })
		w.status.MissedPruned = err == nil
	}
	if err != nil {
		w.warnings.Warn("cannot check whether the projection has missed pruned events", "pruned", slog.Any("error", err))
	}
}
