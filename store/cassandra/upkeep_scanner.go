package cassandra

import (
	"context"
	"math"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A scanner lists the messages of a whole cluster.
type scanner struct {
	entities *entities
	settler  *settler
	// floors has, for each cluster, a due time below which the fixed lanes of the timed class have only tombstones.
	floors cql.Cache[string, int64]
}

// Pending implements [driver.Inbox]. It may list messages that are gone; see [driver.Confirmer]. A call for
// the first page also relays the outboxes that crashes have left.
func (s *scanner) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) (page []driver.Message, err error) {
	now, floor, fromStart := time.Now(), s.floors.Get(cluster), after == driver.Position{}
	if fromStart {
		if err := s.finishOutboxes(ctx, cluster); err != nil {
			return nil, err
		}
	}
	var seen hint.Distinct
	emptyBelow := min(until, now.UnixMicro())
	err = s.entities.hints.Scan(ctx, cluster, hint.ClassesBetween(after.Due, until), dueBetween(after, until, floor), limit, func(found []hint.Hint) (bool, error) {
		for _, h := range seen.Filter(s.settler.weed(ctx, found)) {
			page = append(page, driver.Message{Position: h.Position, Type: h.Type, Entity: string(h.Entity), Sent: h.Sent})
			if h.Class == hint.TimedClass {
				emptyBelow = min(emptyBelow, h.Due)
			}
		}
		return len(page) < limit, nil
	})
	if err == nil && fromStart && len(page) < limit {
		s.floors.Put(cluster, emptyBelow)
	}
	return page[:min(len(page), max(limit, 0))], err
}

func dueBetween(after driver.Position, until, fixedFloor int64) hint.Range {
	return func(s hint.Source) cql.Statement {
		from, lowest := after, s.Floor
		if s.Name == hint.TimedClass && s.Fixed() {
			lowest = fixedFloor
		}
		if from.Due < lowest {
			from = driver.Position{Due: lowest}
		}
		return cql.Statement{CQL: `(due, id) > (?, ?) AND (due) <= (?)`, Args: []any{from.Due, from.ID, until}}
	}
}

func (s *scanner) finishOutboxes(ctx context.Context, cluster string) error {
	return s.entities.hints.Scan(ctx, cluster, []string{hint.ReadyClass}, hint.Where(`due = ?`, hint.OutboxDue), driver.MaxPage, func(found []hint.Hint) (bool, error) {
		s.settler.weed(ctx, found)
		return false, nil
	})
}

// Backlogs implements [driver.BacklogCounter].
func (s *scanner) Backlogs(ctx context.Context, r driver.TypeID, ids []string) ([]driver.Backlog, error) {
	return cql.MapAll(ids, func(id string) (driver.Backlog, error) {
		p := s.entities.recipient(r.Cluster, r.Type, id)
		e, err := s.entities.peek(ctx, p, p.DB.Quorum)
		return e.backlog(), err
	})
}

// Confirm implements [driver.Confirmer].
func (s *scanner) Confirm(ctx context.Context, cluster string, page []driver.Message) (stored []driver.Message, err error) {
	return cql.FilterAll(page, func(m driver.Message) (bool, error) {
		p := s.entities.recipient(cluster, m.Type, m.Entity)
		row, err := s.entities.message(ctx, p, queueOf(m.Position), m.Position, p.db.Quorum)
		return row != nil, err
	})
}

// Messages implements [driver.Inbox].
func (s *scanner) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	return s.settler.messages(ctx, cluster, hint.ClassesBetween(after.Due, math.MaxInt64), dueBetween(after, math.MaxInt64, 0), limit)
}
