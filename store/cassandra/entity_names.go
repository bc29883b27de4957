package cassandra

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// A name row gives the key of a reminder's timer, so that replacing it needs no read of the other timers. It may
// be out of date. The rows are in the outbox's part, under other keys, so a purge deletes them with that part.
const namePrefix = "reminder "

// buildNames writes the name rows of new reminders, and those that are missing if all timers are known. What
// does not fit the transaction is left to later ones.
func (t *mutation) buildNames() {
	m := &t.mail
	if t.old.mail.Timers == 0 {
		m.Named = endKey
	}
	keys := map[string]string{} // by name
	for _, added := range t.added[timed] {
		keys[added.Reminder] = added.key
	}
	if q := t.queues[timed]; m.Named != endKey && q.known == endKey {
		at, _ := q.search(m.Named)
		for _, e := range q.entries[at:] {
			keys[e.Reminder] = e.key
		}
		m.Named = endKey
	}
	delete(keys, "")
	room := cql.PageRoom{Items: maxWriteRows/2 - len(t.changes), Bytes: maxWriteBytes/2 - cql.Sum(t.changes, cql.StatementSize)}
	add := func(s cql.Statement) bool {
		room.Use(cql.StatementSize(s))
		if room.Left() {
			t.changes = append(t.changes, s)
		}
		return room.Left()
	}
	for _, name := range slices.SortedFunc(maps.Keys(keys), func(a, b string) int { return strings.Compare(keys[a], keys[b]) }) {
		if !add(t.Insert(outboxPart, cql.Row{Record: driver.Record{Name: keys[name]}, Key: namePrefix + name})) {
			m.Named = min(m.Named, keys[name])
		}
	}
	for _, name := range t.unnamed {
		if keys[name] == "" {
			add(t.Remove(`part = 'outbox' AND key = ? AND seq = 0`, namePrefix+name))
		}
	}
	if m.Timers == 0 {
		m.Named = ""
	}
}

// findsByName reports whether name rows are the cheaper way to some reminders.
func (e *entity) findsByName(names []string) bool {
	return e.mail.Named == endKey && e.queues[timed].known != endKey && e.mail.Timers > queuePage &&
		len(names) <= queuePage && !slices.Contains(names, driver.AllReminders)
}

// readNamed reads what a transaction must know to cancel some reminders. That is either all timers, which e
// learns, or an excerpt: the named ones, each with the timer before and after it.
func (s *entities) readNamed(ctx context.Context, e *entity, names []string) (excerpt queue, err error) {
	if len(names) == 0 {
		return queue{}, nil
	}
	if !e.findsByName(names) {
		return queue{}, s.readEntriesToChange(ctx, e, timed, endKey)
	}
	keys, err := e.timerKeys(ctx, names)
	if err != nil {
		return queue{}, err
	}
	var reads []cql.Statement
	for _, key := range keys {
		reads = append(reads,
			cql.Statement{CQL: `key >= ? LIMIT 2`, Args: []any{key}},
			cql.Statement{CQL: `key >= ? AND key < ? ORDER BY part DESC, key DESC LIMIT 1`, Args: []any{e.mail.Start[timed], key}})
	}
	found, err := cql.MapAll(reads, func(q cql.Statement) ([]entry, error) {
		return readEntryRows(ctx, e.entryRows(timed, q.CQL, q.Args...))
	})
	excerpt = queue{known: endKey}.edited(nil, slices.Concat(found...))
	excerpt.entries = slices.CompactFunc(excerpt.entries, func(a, b entry) bool { return a.key == b.key })
	return excerpt, err
}

// timerKeys reads name rows. The read is serial, so that reads at QUORUM afterwards miss no row.
func (p partition) timerKeys(ctx context.Context, names []string) (keys []string, err error) {
	var rows []string
	for _, name := range names {
		rows = append(rows, namePrefix+name)
	}
	err = cql.Scan(ctx, p.Rows(`part = 'outbox' AND key IN ? AND seq = 0`, rows), func(r cql.Row) bool {
		keys = append(keys, r.Name)
		return true
	})
	return keys, err
}
