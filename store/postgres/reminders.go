package postgres

import (
	"context"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// messagePage reads up to limit messages that match a condition, in the order of an index.
func (s *Store) messagePage(ctx context.Context, cluster string, where fragment, order string, limit int) (page []driver.Message, err error) {
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`SELECT id, `+messageColumns+` FROM (
	SELECT *, sum(octet_length(data)) OVER (ORDER BY `+order+` ROWS UNBOUNDED PRECEDING) AS total FROM inbox_messages
	WHERE cluster = $1 AND $2 ORDER BY `+order+` LIMIT $3
) m WHERE total - octet_length(data) < $4 ORDER BY `+order, cluster, where, max(limit, 0), driver.PageBytes).raw = collectMessages(&page)
	err = s.query(ctx, "list messages of", cluster, q)
	return page, err
}

// Messages implements [driver.Inbox].
func (s *Store) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	where := newFragment(`(due, id) > ($1, $2) AND sent <> -1`, after.Due, after.ID)
	return s.messagePage(ctx, cluster, where, `due, id`, limit)
}

// Reminders implements [driver.Inbox].
func (s *Store) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	where := newFragment(`type = $1 AND entity = $2 AND reminder <> '' AND reminder >= $3`, r.Type, store.EntityKey(entity), from)
	return s.messagePage(ctx, r.Cluster, where, `reminder`, limit)
}

// PostponeReminder implements [driver.Inbox].
func (s *Store) PostponeReminder(ctx context.Context, cluster string, m driver.Message, due int64) error {
	q := indexed()
	q.add(`UPDATE inbox_messages SET attempts = $6, error = $7, due = $8 WHERE cluster = $1 AND type = $2 AND entity = $3 AND due = $4 AND id = $5`,
		cluster, m.Type, store.EntityKey(m.Entity), m.Due, m.ID, m.Attempts, m.Error, due)
	return s.query(ctx, "postpone a reminder of", m.Type, q)
}

// DeleteReminder implements [driver.Inbox].
func (s *Store) DeleteReminder(ctx context.Context, r driver.TypeID, entity, name string) (bool, error) {
	if err := driver.CheckReminder(name); err != nil {
		return false, err
	}
	q := indexed()
	deleted := q.add(`DELETE FROM inbox_messages WHERE cluster = $1 AND type = $2 AND entity = $3 AND reminder <> '' AND reminder = $4`,
		r.Cluster, r.Type, store.EntityKey(entity), name)
	err := s.query(ctx, "delete a reminder of", r.String(), q)
	return deleted.rows > 0, err
}

// RetryReminder implements [driver.Inbox]. The reminder gets a new ID, because the hints assume that no
// known row becomes due earlier.
func (s *Store) RetryReminder(ctx context.Context, cluster string, letter int64, m driver.Message, due int64) (found bool, err error) {
	const ofMessage = ` WHERE cluster = $1 AND type = $2 AND entity = $3 AND due = $4 AND id = $5`
	change := `UPDATE inbox_messages SET id = DEFAULT, attempts = 0, error = $7, due = $8`
	if due == 0 {
		change = `DELETE FROM inbox_messages`
	}
	q := indexed()
	changed := q.add(`WITH l AS (
	DELETE FROM inbox_dead_letters WHERE cluster = $1 AND id = $6 AND EXISTS (SELECT FROM inbox_messages`+ofMessage+` FOR UPDATE) RETURNING id
) `+change+ofMessage+` AND EXISTS (SELECT FROM l)`, cluster, m.Type, store.EntityKey(m.Entity), m.Due, m.ID, letter, m.Error, due)
	err = s.query(ctx, "retry a reminder of", m.Type, q)
	return changed.rows > 0, err
}
