package postgres

import (
	"cmp"
	"context"

	"github.com/troupe-go/troupe/store"
)

var _ store.Inbox = (*Store)(nil)

const (
	messageColumns = `due, type, recipient, sent, key, reply_to, reminder, repeat, attempts, error, metadata, data`
	dataColumn     = 12 // counting id
)

// message parses id and messageColumns, or only the first five of those.
func (r *textRow) message() store.Message {
	m := store.Message{Position: store.Position{ID: r.int(0), Due: r.int(1)}, Type: string(r.values[2]), Entity: string(r.bytes(3)), Sent: r.int(4)}
	if len(r.values) > dataColumn {
		m.Key, m.ReplyTo, m.Reminder, m.Repeat = string(r.bytes(5)), string(r.values[6]), string(r.values[7]), string(r.values[8])
		m.Attempts, m.Error, m.Metadata, m.Data = int(r.int(9)), string(r.values[10]), string(r.values[11]), r.bytes(dataColumn)
	}
	return m
}

func collectMessages(page *[]store.Message) func([][]byte) error {
	return func(values [][]byte) error {
		row := textRow{values: values}
		*page = append(*page, row.message())
		return row.err
	}
}

// Enqueue implements [store.Inbox].
func (s *Store) Enqueue(ctx context.Context, b store.MessageBatch) error {
	if err := b.Check(); err != nil {
		return err
	}
	var q script
	admit, recipients := admitCall(&b)
	q.add(`SELECT CASE WHEN $1 THEN $2 END`, admit, insertCall(b.Ring.Cluster, b.Messages))
	err := s.query(ctx, "enqueue for", b.Ring.String(), &q)
	if full := fullBacklogs(err, recipients); len(full) > 0 {
		return cmp.Or(b.Admit(func(entity string) store.Backlog { return full[entity] }), err)
	}
	return err
}

// Receive implements [store.Inbox].
func (s *Store) Receive(ctx context.Context, r store.Ring, entities []string, now int64) ([]store.MessagePage, error) {
	var keys column
	pages, index := make([]store.MessagePage, len(entities)), make(map[string]int, len(entities))
	for i, id := range entities {
		key := store.EntityKey(id)
		keys.text(key)
		index[key] = i
	}
	var q script
	args := argumentList{r.Cluster, r.Type, keys, now, store.ReceiveMessages, store.ReceiveBytes, store.PageBytes}
	q.add(`SELECT id, `+messageColumns+`, entity FROM inbox_receive($1)`, args).raw = func(values [][]byte) error {
		row, page := textRow{values: values}, &pages[index[string(values[dataColumn+1])]]
		if m := row.message(); values[dataColumn] == nil {
			page.Leave(m.Due)
		} else {
			page.Messages = append(page.Messages, m)
		}
		return row.err
	}
	return pages, s.query(ctx, "receive for", r.String(), &q)
}

// Pending implements [store.Inbox].
func (s *Store) Pending(ctx context.Context, cluster string, after store.Position, until int64, limit int) (page []store.Message, err error) {
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`SELECT id, due, type, recipient, sent FROM inbox_messages
WHERE cluster = $1 AND (due, id) > ($2, $3) AND due <= $4 AND sent <> -1 ORDER BY due, id LIMIT $5`,
		cluster, after.Due, after.ID, until, max(limit, 0)).raw = collectMessages(&page)
	err = s.query(ctx, "list messages of", cluster, q)
	return page, err
}

// RecordFailure implements [store.Inbox].
func (s *Store) RecordFailure(ctx context.Context, cluster string, m store.Message, dead bool, next int64) error {
	const ofMessage = ` WHERE cluster = $1 AND type = $2 AND entity = $3 AND due = $4 AND id = $5`
	q, args := indexed(), []any{cluster, m.Type, store.EntityKey(m.Entity), m.Due, m.ID, m.Attempts, m.Error, next}
	q.add(`UPDATE inbox_messages SET attempts = $6, error = $7`+ofMessage, args...) // also locks the row
	if dead {
		q.add(`DELETE FROM inbox_dead_letters WHERE cluster = $1 AND type = $2 AND entity = $3 AND repeat <> ''
AND (reminder, data) = (SELECT reminder, data FROM inbox_messages`+ofMessage+` AND repeat <> '')`, args...)
		q.add(`INSERT INTO inbox_dead_letters (cluster, entity, `+messageColumns+`)
SELECT cluster, entity, `+messageColumns+` FROM inbox_messages`+ofMessage, args...)
		q.add(`DELETE FROM inbox_messages`+ofMessage+` AND $8 = 0`, args...)
		q.add(`UPDATE inbox_messages SET due = $8, attempts = 0, error = ''`+ofMessage, args...)
	}
	return s.query(ctx, "record a failure of", m.Type, q)
}

// DeadLetters implements [store.Inbox].
func (s *Store) DeadLetters(ctx context.Context, cluster string, after int64, limit int) (page []store.Message, err error) {
	q := indexed()
	q.add(`SELECT id, `+messageColumns+` FROM (
	SELECT *, sum(octet_length(data)) OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) AS total FROM inbox_dead_letters
	WHERE cluster = $1 AND id > $2 ORDER BY id LIMIT $3
) l WHERE total - octet_length(data) < $4 ORDER BY id`, cluster, after, max(limit, 0), store.PageBytes).raw = collectMessages(&page)
	err = s.query(ctx, "list dead letters of", cluster, q)
	return page, err
}

// CountDeadLetters implements [store.Inbox].
func (s *Store) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	var q script
	var typ string
	var n int
	counts := map[string]int{}
	q.add(`SELECT type, count(*) FROM inbox_dead_letters WHERE cluster = $1 GROUP BY type`, cluster).into(&typ, &n).each(func() { counts[typ] = n })
	return counts, s.query(ctx, "count dead letters of", cluster, &q)
}

// RemoveDeadLetter implements [store.Inbox].
func (s *Store) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	sql := `DELETE FROM inbox_dead_letters WHERE cluster = $1 AND id = $2`
	if retry {
		sql = `WITH l AS (` + sql + ` RETURNING *)
INSERT INTO inbox_messages (cluster, type, entity, recipient, key, metadata, data, due, sent)
SELECT cluster, type, entity, recipient, key, metadata, data, 0, $3 FROM l`
	}
	var q script
	removed := q.add(sql, cluster, id, max(now, 0))
	err := s.query(ctx, "remove a dead letter of", cluster, &q)
	return removed.rows > 0, err
}
