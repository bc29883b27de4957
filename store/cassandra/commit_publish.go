package cassandra

import (
	"context"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// take delivers the messages of an applied commit, and queues the rest of its outbox.
func (p *publisher) take(ctx context.Context, c commit) error {
	if len(c.outbox) == 0 {
		return nil
	}
	if err := p.relay.deliverRows(ctx, c.outbox); err != nil {
		return err
	}
	t := c.applied
	row := deferredRow{c.outbox[0], c.unrelayed, outboxHints(t.hints)}
	row.Messages = nil
	feed := p.feeds.partition(t.Ring, t.mail.Feed)
	if queued := p.enqueue(feed, row); queued {
		return nil
	}
	return p.publish(ctx, []deferredRow{row})
}

// Flush implements [optional.DeferredFeeds]. It relies on the hints, because the rows may be queued in another process,
// or in one that has crashed.
func (p *publisher) Flush(ctx context.Context, r driver.TypeID) error {
	entities := p.entities
	var mode feedMode
	_, err := entities.db.modePartition(r).ReadAt(ctx, entities.db.Quorum, &mode)
	if err != nil || !mode.Deferred {
		return err
	}
	began := map[hint.Key]bool{}
	if err := p.eachHint(ctx, r, func(h hint.Hint) { began[h.Key] = true }); err != nil || len(began) == 0 {
		return err
	}
	if len(began) > flushAtOnce {
		wake.Sleep(ctx, 2*publishEvery)
	}
	left := map[string]bool{}
	err = p.eachHint(ctx, r, func(h hint.Hint) {
		if began[h.Key] {
			left[h.EntityKey] = true
		}
	})
	if err != nil {
		return err
	}
	return cql.ForAll(slices.Collect(maps.Keys(left)), func(key string) error {
		return retry(ctx, func() error { return journal{entities: entities, relay: p.relay}.finish(ctx, r, key) })
	})
}
