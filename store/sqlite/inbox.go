package sqlite

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	messageColumns = `due, type, recipient, sent, key, reply_to, reminder, repeat, attempts, error, metadata, data`
	ofMessage      = ofEntity + ` AND due = ?4 AND id = ?5`
)

func messageFields(m *driver.Message) []any {
	return []any{&m.ID, &m.Due, &m.Type, &m.Entity, &m.Sent, &m.Key, &m.ReplyTo, &m.Reminder, &m.Repeat, &m.Attempts, &m.Error, &m.Metadata, &m.Data}
}

func insertMessages(q *session, cluster string, messages []driver.Message) {
	for _, m := range messages {
		q.exec(`INSERT INTO inbox_messages (cluster, entity, `+messageColumns+`)
			VALUES (?, ?, ?, ?, ?, ?, coalesce(?, x''), ?, ?, ?, 0, '', ?, coalesce(?, x''))`,
			cluster, store.EntityKey(m.Entity), m.Due, m.Type, []byte(m.Entity), m.Sent, []byte(m.Key), m.ReplyTo, m.Reminder, m.Repeat, m.Metadata, m.Data)
	}
}

// acknowledge reports whether the message was pending.
func acknowledge(q *session, r driver.TypeID, entity string, a driver.Ack) bool {
	if a.Next == 0 {
		return q.exec(`DELETE FROM inbox_messages`+ofMessage, r.Cluster, r.Type, entity, a.Due, a.ID) > 0
	}
	return q.exec(`UPDATE inbox_messages SET due = ?6, attempts = 0, error = ''`+ofMessage, r.Cluster, r.Type, entity, a.Due, a.ID, a.Next) > 0
}

// applyMail returns a refusal, after which the transaction must be rolled back.
func applyMail(q *session, r driver.TypeID, w driver.Write) error {
	for _, a := range w.Mail.Acks {
		if !acknowledge(q, r, w.Entity, a) {
			return store.ErrNoMessage
		}
	}
	const cancel = `DELETE FROM inbox_messages INDEXED BY inbox_messages_reminder` + ofEntity + ` AND reminder <> ''`
	for _, name := range w.Mail.Cancels {
		if name == driver.AllReminders {
			q.exec(cancel, r.Cluster, r.Type, w.Entity)
		} else {
			q.exec(cancel+` AND reminder = ?4`, r.Cluster, r.Type, w.Entity, name)
		}
	}
	insertMessages(q, r.Cluster, w.Mail.Outbox)
	return nil
}

// Enqueue implements [driver.Inbox].
func (s *Store) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	if err := b.Check(); err != nil {
		return err
	}
	return s.session(ctx, "enqueue for", b.TypeID, false, func(q *session) {
		if repeated(q, b.Writer, b.Number, time.Now().UnixMicro()) {
			return
		}
		refused := b.Admit(func(entity string) (has driver.Backlog) {
			q.query(`SELECT messages, bytes FROM inbox_backlogs`+ofEntity,
				[]any{b.TypeID.Cluster, b.TypeID.Type, store.EntityKey(entity)}, []any{&has.Messages, &has.Bytes}, nil)
			return has
		})
		q.fail(refused)
		insertMessages(q, b.TypeID.Cluster, b.Messages)
	})
}

// Receive implements [driver.Inbox].
func (s *Store) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	const read = `SELECT id, ` + messageColumns + ` FROM inbox_messages INDEXED BY inbox_messages_entity` + ofEntity
	pages, total := make([]driver.MessagePage, len(entities)), 0
	return pages, s.session(ctx, "receive for", r, true, func(q *session) {
		var m driver.Message
		for i, entity := range entities {
			for _, part := range [...]string{read + ` AND due = 0 ORDER BY id`, read + ` AND due > 0 ORDER BY due, id`} {
				add := pages[i].Filler(now, &total)
				q.query(part, []any{r.Cluster, r.Type, store.EntityKey(entity)}, messageFields(&m), func() bool { return add(m) })
			}
		}
	})
}

// Pending implements [driver.Inbox].
func (s *Store) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) (page []driver.Message, err error) {
	const read = `SELECT due, id, type, recipient, sent FROM inbox_messages INDEXED BY inbox_messages_due WHERE cluster = ?1`
	err = s.session(ctx, "list messages of", driver.TypeID{Cluster: cluster}, true, func(q *session) {
		var m driver.Message
		page = collect(q, read+` AND due = ?2 AND id > ?3 UNION ALL `+read+` AND due > ?2 AND due <= ?4 ORDER BY due, id LIMIT ?5`,
			[]any{cluster, after.Due, after.ID, until, max(limit, 0)}, &m, &m.Due, &m.ID, &m.Type, &m.Entity, &m.Sent)
	})
	return page, err
}

// RecordFailure implements [driver.Inbox].
func (s *Store) RecordFailure(ctx context.Context, cluster string, m driver.Message, dead bool, next int64) error {
	r, entity := driver.TypeID{Cluster: cluster, Type: m.Type}, store.EntityKey(m.Entity)
	return s.session(ctx, "record a failure of", r, false, func(q *session) {
		q.exec(`UPDATE inbox_messages SET attempts = ?6, error = ?7`+ofMessage, cluster, m.Type, entity, m.Due, m.ID, m.Attempts, m.Error)
		if dead {
			q.exec(`DELETE FROM inbox_dead_letters WHERE cluster = ?1 AND type = ?2 AND entity = ?3 AND repeat <> ''
				AND (reminder, data) = (SELECT reminder, data FROM inbox_messages`+ofMessage+` AND repeat <> '')`, cluster, m.Type, entity, m.Due, m.ID)
			q.exec(`INSERT INTO inbox_dead_letters (cluster, entity, `+messageColumns+`)
				SELECT cluster, entity, `+messageColumns+` FROM inbox_messages`+ofMessage, cluster, m.Type, entity, m.Due, m.ID)
			acknowledge(q, r, entity, driver.Ack{Position: m.Position, Next: next})
		}
	})
}

// DeadLetters implements [driver.Inbox].
func (s *Store) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	const read = `SELECT id, ` + messageColumns + ` FROM inbox_dead_letters NOT INDEXED WHERE cluster = ? AND id > ? ORDER BY id LIMIT ?`
	return s.messagePage(ctx, "list dead letters of", driver.TypeID{Cluster: cluster}, read, cluster, after, max(limit, 0))
}

// CountDeadLetters implements [driver.Inbox].
func (s *Store) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	counts := map[string]int{}
	return counts, s.session(ctx, "count dead letters of", driver.TypeID{Cluster: cluster}, true, func(q *session) {
		var typ string
		var n int
		q.query(`SELECT type, count(*) FROM inbox_dead_letters WHERE cluster = ? GROUP BY type`, []any{cluster}, []any{&typ, &n}, func() bool {
			counts[typ] = n
			return true
		})
	})
}

// RemoveDeadLetter implements [driver.Inbox].
func (s *Store) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (found bool, err error) {
	const letter = ` FROM inbox_dead_letters WHERE cluster = ?1 AND id = ?2`
	err = s.session(ctx, "remove a dead letter of", driver.TypeID{Cluster: cluster}, false, func(q *session) {
		if retry {
			q.exec(`INSERT INTO inbox_messages (cluster, type, entity, recipient, key, metadata, data, due, sent)
				SELECT cluster, type, entity, recipient, key, metadata, data, 0, ?3`+letter, cluster, id, now)
		}
		found = q.exec(`DELETE`+letter, cluster, id) > 0
	})
	return found, err
}

// EraseDeadLetters implements [driver.Inbox].
func (s *Store) EraseDeadLetters(ctx context.Context, r driver.TypeID, entity string) error {
	return s.session(ctx, "erase dead letters of", r, false, func(q *session) {
		q.exec(`DELETE FROM inbox_dead_letters INDEXED BY inbox_dead_letters_entity`+ofEntity, r.Cluster, r.Type, store.EntityKey(entity))
	})
}
