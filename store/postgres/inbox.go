package postgres

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	messageColumns = `due, type, recipient, sent, key, reply_to, reminder, repeat, attempts, error, metadata, data`
	dataColumn     = 12 // counting id
)

// message parses id and messageColumns, or only the first five of those.
func (r *textRow) message() driver.Message {
	m := driver.Message{Position: driver.Position{ID: r.int(0), Due: r.int(1)}, Type: string(r.values[2]), Entity: string(r.bytes(3)), Sent: r.int(4)}
	if len(r.values) > dataColumn {
		m.Key, m.ReplyTo, m.Reminder, m.Repeat = string(r.bytes(5)), string(r.values[6]), string(r.values[7]), string(r.values[8])
		m.Attempts, m.Error, m.Metadata, m.Data = int(r.int(9)), string(r.values[10]), string(r.values[11]), r.bytes(dataColumn)
	}
	return m
}

func collectMessages(page *[]driver.Message) func([][]byte) error {
	return func(values [][]byte) error {
		row := textRow{values: values}
		*page = append(*page, row.message())
		return row.err
	}
}

// queryInbox runs the statements that add appends, which depend on the hints in v. It returns the
// horizon that holds for their snapshots. If valid is false, the hints were wrong and are dropped.
func (s *Store) queryInbox(ctx context.Context, what, name string, v hintView, add func(*script)) (horizon int64, valid bool, err error) {
	q, after := shortScript(s.timeout), any(null{})
	if v.timed.due > 0 {
		after = number(v.timed.id)
	}
	var state string
	q.addCall(`SELECT $1`, functionCall{"inbox_start", argumentList{boolean(v.probe), v.cluster, after}}).raw = func(values [][]byte) error {
		state = string(values[0])
		return nil
	}
	add(q)
	if err := s.query(ctx, what, name, q); err != nil {
		return 0, false, err
	}
	horizon, valid = s.hints.observe(v, parseInboxState(state))
	return horizon, valid, nil
}

// Enqueue implements [driver.Inbox].
func (s *Store) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	if err := b.Check(); err != nil {
		return err
	}
	recipients, added := immediateMessages(b.Messages)
	recipients, added = s.credits.spend(&b, recipients, added, time.Now())
	for recount := false; ; recount = true {
		v := s.hints.view(b.TypeID, recipients, len(b.Messages))
		if v.timed = (timedFloor{}); recount {
			v.forgetCounts()
		}
		var admitted bool
		var report string
		_, valid, err := s.queryInbox(ctx, "enqueue for", b.TypeID.String(), v, func(q *script) {
			q.addCall(`SELECT admitted, backlogs, CASE WHEN admitted THEN $2 END FROM $1`,
				admitCall(&b, recipients, added, v), insertCall(b.TypeID.Cluster, b.Messages)).raw = func(values [][]byte) error {
				admitted, report = string(values[0]) == "t", string(values[1])
				return nil
			}
		})
		if err != nil || report == repeatedBatch {
			return err
		}
		found := parseBacklogs(report, len(recipients))
		backlogs, exact := s.hints.counted(v, b.TypeID, recipients, found)
		if admitted {
			if valid {
				s.credits.grant(b.TypeID, recipients, added, backlogs)
			}
			return nil
		}
		if valid && exact {
			return cmp.Or(b.Admit(func(entity string) driver.Backlog { return backlogs[store.EntityKey(entity)] }),
				unknown("enqueue for", b.TypeID.String(), errors.New("the server refused a batch that fits")))
		}
	}
}

// Receive implements [driver.Inbox].
func (s *Store) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	var entity column
	keys, index := make([]string, len(entities)), make(map[string]int, len(entities))
	for i, id := range entities {
		keys[i] = store.EntityKey(id)
		entity.text(keys[i])
		index[keys[i]] = i
	}
	for {
		v, received := s.hints.view(r, keys, 0), 0
		pages, heads := make([]driver.MessagePage, len(keys)), make([]int64, len(keys))
		var floors column
		for _, h := range v.entities {
			floors.int(h.floor)
		}
		horizon, valid, err := s.queryInbox(ctx, "receive for", r.String(), v, func(q *script) {
			// This is no addCall, because planning it locks the table whose rows it returns, before any time limit is set.
			const read = `SELECT id, ` + messageColumns + `, entity FROM inbox_pages($1, $2, $3::text[], $4::bigint[], $5, $6, $7, $8, $9)`
			q.add(read, r.Cluster, r.Type, entity, floors, number(max(v.timed.due, 1)), number(now),
				number(driver.ReceiveMessages), number(driver.ReceiveBytes), number(driver.PageBytes)).raw = func(values [][]byte) error {
				row, i := textRow{values: values}, index[string(values[dataColumn+1])]
				m := row.message()
				if received++; m.Due == 0 && heads[i] == 0 {
					heads[i] = m.ID
				}
				if values[dataColumn] == nil {
					pages[i].Leave(m.Due)
				} else {
					pages[i].Messages = append(pages[i].Messages, m)
				}
				return row.err
			}
		})
		if err != nil {
			return pages, err
		} else if valid {
			s.hints.received(v, r, keys, heads, horizon, received)
			return pages, nil
		}
	}
}

// Pending implements [driver.Inbox].
func (s *Store) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	// The first branch reads the immediate messages in each range of IDs, the second the timed ones.
	const (
		read    = `SELECT id, due, type, recipient, sent FROM inbox_messages WHERE cluster = $1 AND sent <> -1 AND `
		pending = `
SELECT m.* FROM unnest($6::bigint[], $7::bigint[]) r(first, last),
	LATERAL (` + read + `due = 0 AND id BETWEEN r.first AND r.last ORDER BY id LIMIT $5) m
UNION ALL (` + read + `(due, id) > ($2, $3) AND due <= $4 ORDER BY due, id LIMIT $5)
LIMIT $5`
	)
	if limit <= 0 || until < 0 {
		return nil, nil
	}
	from, timed := int64(math.MaxInt64), after
	if after.Due <= 0 {
		from, timed = min(after.ID, math.MaxInt64-1)+1, driver.Position{ID: math.MaxInt64}
	}
	for {
		began := time.Now()
		v := s.hints.scanView(cluster, from, began)
		start := timed
		if start.Due < v.timed.due {
			start = driver.Position{Due: v.timed.due}
		}
		var page []driver.Message
		var first, last column
		for _, r := range v.scanned() {
			first.int(r.first)
			last.int(r.last)
		}
		horizon, valid, err := s.queryInbox(ctx, "list messages of", cluster, v.hintView, func(q *script) {
			if after.Due <= 0 { // this only wakes entities, which then call Receive; timed pages also list runs
				q.replication = unconfirmed
			}
			q.add(`SET LOCAL max_parallel_workers_per_gather = 0`) // keeps the branches in order
			q.add(pending, cluster, start.Due, start.ID, until, limit, first, last).raw = collectMessages(&page)
		})
		if v.audit {
			s.hints.audited(began, time.Now())
		}
		if err != nil {
			return nil, err
		} else if valid {
			s.hints.scanned(v, page, len(page) == limit, horizon)
			if due, known := firstTimed(page, len(page) == limit, until); known && after.Due <= 0 && s.indexes.has(timedIndex) {
				s.hints.scannedTimed(v, min(due, began.UnixMicro()), horizon) // new messages are rarely due earlier
			}
			return page, nil
		}
	}
}

// firstTimed returns a lower bound of the due times of timed messages, given a page of Pending that
// began before them. With full, messages may follow the page.
func firstTimed(page []driver.Message, full bool, until int64) (due int64, known bool) {
	if i := slices.IndexFunc(page, func(m driver.Message) bool { return m.Due != 0 }); i >= 0 {
		return page[i].Due, true
	}
	return until, !full
}

// RecordFailure implements [driver.Inbox].
func (s *Store) RecordFailure(ctx context.Context, cluster string, m driver.Message, dead bool, next int64) error {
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

// DeadLetters implements [driver.Inbox].
func (s *Store) DeadLetters(ctx context.Context, cluster string, after int64, limit int) (page []driver.Message, err error) {
	q := indexed()
	q.add(`SELECT id, `+messageColumns+` FROM (
	SELECT *, sum(octet_length(data)) OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) AS total FROM inbox_dead_letters
	WHERE cluster = $1 AND id > $2 ORDER BY id LIMIT $3
) l WHERE total - octet_length(data) < $4 ORDER BY id`, cluster, after, max(limit, 0), driver.PageBytes).raw = collectMessages(&page)
	err = s.query(ctx, "list dead letters of", cluster, q)
	return page, err
}

// CountDeadLetters implements [driver.Inbox].
func (s *Store) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	q := script{replication: unconfirmed}
	var typ string
	var n int
	counts := map[string]int{}
	q.add(`SELECT type, count(*) FROM inbox_dead_letters WHERE cluster = (SELECT $1) GROUP BY type`, cluster).into(&typ, &n).each(func() { counts[typ] = n })
	return counts, s.query(ctx, "count dead letters of", cluster, &q)
}

// RemoveDeadLetter implements [driver.Inbox].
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

// EraseDeadLetters implements [driver.Inbox].
func (s *Store) EraseDeadLetters(ctx context.Context, r driver.TypeID, entity string) error {
	q := indexed()
	q.add(`DELETE FROM inbox_dead_letters WHERE cluster = $1 AND type = $2 AND entity = $3`, r.Cluster, r.Type, store.EntityKey(entity))
	return s.query(ctx, "erase dead letters of", r.Type, q)
}
