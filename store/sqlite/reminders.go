package sqlite

import (
	"context"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// messagePage runs a query for id and messageColumns.
func (s *Store) messagePage(ctx context.Context, what string, r driver.TypeID, query string, args ...any) (page []driver.Message, err error) {
	err = s.session(ctx, what, r, true, func(q *session) {
		var m driver.Message
		size := 0
		q.query(query, args, messageFields(&m), func() bool {
			page, size = append(page, m), size+len(m.Data)
			return size < driver.PageBytes
		})
	})
	return page, err
}

// Messages implements [driver.Inbox].
func (s *Store) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	const read = `SELECT id, ` + messageColumns + ` FROM inbox_messages INDEXED BY inbox_messages_due WHERE cluster = ?1`
	return s.messagePage(ctx, "list messages of", driver.TypeID{Cluster: cluster},
		read+` AND due = ?2 AND id > ?3 UNION ALL `+read+` AND due > ?2 ORDER BY due, id LIMIT ?4`, cluster, after.Due, after.ID, max(limit, 0))
}

// Reminders implements [driver.Inbox].
func (s *Store) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	return s.messagePage(ctx, "list messages of", r, `SELECT id, `+messageColumns+` FROM inbox_messages INDEXED BY inbox_messages_reminder`+ofEntity+`
		AND reminder <> '' AND reminder >= ?4 ORDER BY reminder LIMIT ?5`, r.Cluster, r.Type, store.EntityKey(entity), from, max(limit, 0))
}

// PostponeReminder implements [driver.Inbox].
func (s *Store) PostponeReminder(ctx context.Context, cluster string, m driver.Message, due int64) error {
	return s.session(ctx, "postpone a reminder of", driver.TypeID{Cluster: cluster, Type: m.Type}, false, func(q *session) {
		q.exec(`UPDATE inbox_messages SET attempts = ?6, error = ?7, due = ?8`+ofMessage,
			cluster, m.Type, store.EntityKey(m.Entity), m.Due, m.ID, m.Attempts, m.Error, due)
	})
}

// DeleteReminder implements [driver.Inbox].
func (s *Store) DeleteReminder(ctx context.Context, r driver.TypeID, entity, name string) (found bool, err error) {
	if err := driver.CheckReminder(name); err != nil {
		return false, err
	}
	err = s.session(ctx, "delete a reminder of", r, false, func(q *session) {
		found = q.exec(`DELETE FROM inbox_messages`+ofEntity+` AND reminder <> '' AND reminder = ?4`, r.Cluster, r.Type, store.EntityKey(entity), name) > 0
	})
	return found, err
}

// RetryReminder implements [driver.Inbox].
func (s *Store) RetryReminder(ctx context.Context, cluster string, letter int64, m driver.Message, due int64) (found bool, err error) {
	r, entity := driver.TypeID{Cluster: cluster, Type: m.Type}, store.EntityKey(m.Entity)
	err = s.session(ctx, "retry a reminder of", r, false, func(q *session) {
		found = q.exec(`DELETE FROM inbox_dead_letters WHERE cluster = ?1 AND id = ?6 AND EXISTS (SELECT 1 FROM inbox_messages`+ofMessage+`)`,
			cluster, m.Type, entity, m.Due, m.ID, letter) > 0
		if found {
			acknowledge(q, r, entity, driver.Ack{Position: m.Position, Next: due})
			q.exec(`UPDATE inbox_messages SET error = ?6`+ofMessage, cluster, m.Type, entity, due, m.ID, m.Error)
		}
	})
	return found, err
}
