package cassandra

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// reminders reads and changes an entity's reminders outside its commits.
type reminders struct{ entities *entities }

// Reminders implements [driver.Inbox].
func (s reminders) Reminders(ctx context.Context, r driver.TypeID, id, from string, limit int) ([]driver.Message, error) {
	e, err := s.entities.readWithoutOrphans(ctx, s.entities.partition(r, store.EntityKey(id)))
	for err == nil {
		page, complete, failed := s.page(ctx, &e, from, limit)
		if failed != nil || complete {
			return page, failed
		}
		e, err = s.entities.read(ctx, e.partition, e.db.Serial)
	}
	return nil, err
}

// page is incomplete if a reminder has gone meanwhile, because it may only have moved to another time.
func (s reminders) page(ctx context.Context, e *entity, from string, limit int) (page []driver.Message, complete bool, err error) {
	if limit == 1 && e.findsByName([]string{from}) {
		m, err := s.named(ctx, e, from)
		if m != nil || err != nil {
			return appendMessages(nil, []*messageRow{m}, &cql.PageRoom{Items: 1, Bytes: 1}), true, err
		}
	}
	if _, err := s.entities.readEntries(ctx, e, timed, endKey, math.MaxInt64); err != nil {
		return nil, false, err
	}
	named := slices.DeleteFunc(slices.Clone(e.queues[timed].entries), func(t entry) bool { return t.Reminder == "" || t.Reminder < from })
	if len(named) == 0 || limit <= 0 {
		return nil, true, nil
	}
	slices.SortFunc(named, func(a, b entry) int { return strings.Compare(a.Reminder, b.Reminder) })
	named = cql.Chunks(named, limit, driver.PageBytes, func(t entry) int { return t.Size })[0]
	rows, err := cql.MapAll(named, func(t entry) (*messageRow, error) {
		return s.entities.message(ctx, e.partition, timed, t.position(), e.db.Quorum)
	})
	page = appendMessages(nil, rows, &cql.PageRoom{Items: limit, Bytes: driver.PageBytes})
	return page, len(page) == len(named), err
}

// named returns the reminder that a name row points to, or nil.
func (s reminders) named(ctx context.Context, e *entity, name string) (*messageRow, error) {
	keys, err := e.timerKeys(ctx, []string{name})
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	m, err := e.messageAt(ctx, timed, keys[0], e.db.Quorum)
	if m == nil || m.Reminder != name {
		return nil, err
	}
	return m, err
}

// PostponeReminder implements [driver.Inbox].
func (s reminders) PostponeReminder(ctx context.Context, cluster string, failed driver.Message, due int64) error {
	return s.entities.change(ctx, s.entities.recipient(cluster, failed.Type, failed.Entity), func(t *mutation) error {
		m, err := s.entities.take(ctx, t, queueOf(failed.Position), failed.Position)
		if m != nil {
			m.body.Due, m.body.Attempts, m.body.Error = due, failed.Attempts, []byte(failed.Error)
			t.add(m.body)
		}
		return err
	})
}

// DeleteReminder implements [driver.Inbox].
func (s reminders) DeleteReminder(ctx context.Context, r driver.TypeID, id, name string) (existed bool, err error) {
	if err := driver.CheckReminder(name); err != nil {
		return false, err
	}
	err = s.entities.change(ctx, s.entities.partition(r, store.EntityKey(id)), func(t *mutation) error {
		err := s.entities.cancel(ctx, t, name)
		t.owner = t.old.mail.Timers > 0 // even without a match, since the reminder may have moved during the read
		existed = len(t.obsolete) > 0
		return err
	})
	return existed && err == nil, err
}
