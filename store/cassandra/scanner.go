package cassandra

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// floorLife bounds the delay of a timed hint that was written below a floor, by a node that was paused for
// longer than dueSoon.
const floorLife = 10 * time.Minute

// A scanner lists the messages of a whole cluster.
type scanner struct {
	entities *entities
	settler  *settler
	floors   cache[string, timedFloor] // by cluster
}

// A timedFloor is a due time below which the timed class had only tombstones.
type timedFloor struct {
	due   int64
	since time.Time // the last scan from the start
}

// Pending implements [store.Inbox]. It may list messages that are gone; see [store.Confirmer]. A call for
// the first page also relays the outboxes that crashes have left.
func (s *scanner) Pending(ctx context.Context, cluster string, after store.Position, until int64, limit int) (page []store.Message, err error) {
	now, floor, fromStart := time.Now(), s.floors.get(cluster), after == store.Position{}
	if now.Sub(floor.since) > floorLife {
		floor = timedFloor{since: now}
	}
	if fromStart {
		if err := s.finishOutboxes(ctx, cluster, now); err != nil {
			return nil, err
		}
	}
	emptyBelow := min(until, now.UnixMicro())
	err = s.entities.hints.scan(ctx, cluster, classesBetween(after.Due, until), dueBetween(after, until, floor.due), limit, func(found []hint) (bool, error) {
		for _, h := range s.settler.weed(ctx, found) {
			page = append(page, store.Message{Position: h.Position, Type: h.Type, Entity: string(h.Entity), Sent: h.Sent})
			if h.Class == timedClass {
				emptyBelow = min(emptyBelow, h.Due)
			}
		}
		page = slices.CompactFunc(page, func(a, b store.Message) bool {
			return a.Position == b.Position && a.Type == b.Type && a.Entity == b.Entity
		})
		return len(page) < limit, nil
	})
	if err == nil && fromStart && len(page) < limit {
		s.floors.put(cluster, timedFloor{emptyBelow, floor.since})
	}
	return page[:min(len(page), max(limit, 0))], err
}

func dueBetween(after store.Position, until, timedFloor int64) hintRange {
	return func(class string) statement {
		from, lowest := after, int64(0)
		if class == timedClass {
			lowest = timedFloor
		}
		if from.Due < lowest {
			from = store.Position{Due: lowest}
		}
		return statement{`(due, id) > (?, ?) AND (due) <= (?)`, []any{from.Due, from.ID, until}}
	}
}

func (s *scanner) finishOutboxes(ctx context.Context, cluster string, now time.Time) error {
	overdue := where(`due = ? AND id < ?`, outboxDue, now.Add(-doubtAfter).UnixMicro())
	return s.entities.hints.scan(ctx, cluster, []string{readyClass}, overdue, store.MaxPage, func(found []hint) (bool, error) {
		for before := math.MaxInt; len(found) < before && time.Since(now) < settleTimeout; {
			before = len(found)
			found = s.settler.weed(ctx, found)
		}
		return false, nil
	})
}

// Confirm implements [store.Confirmer].
func (s *scanner) Confirm(ctx context.Context, cluster string, page []store.Message) (stored []store.Message, err error) {
	exists, err := mapAll(page, func(m store.Message) (bool, error) {
		p := s.entities.recipient(cluster, m.Type, m.Entity)
		row, err := s.entities.message(ctx, p, queueOf(m.Position), m.Position, p.db.quorum)
		return row != nil, err
	})
	for i, m := range page {
		if exists[i] {
			stored = append(stored, m)
		}
	}
	return stored, err
}

// Messages implements [store.Reminders].
func (s *scanner) Messages(ctx context.Context, cluster string, after store.Position, limit int) ([]store.Message, error) {
	return s.settler.messages(ctx, cluster, classesBetween(after.Due, math.MaxInt64), dueBetween(after, math.MaxInt64, 0), limit)
}
