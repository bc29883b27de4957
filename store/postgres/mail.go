package postgres

import (
	"math"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// insertCall returns an expression that stores messages.
func insertCall(cluster string, messages []driver.Message) any {
	if len(messages) == 0 {
		return boolean(true)
	}
	return functionCall{"inbox_insert", argumentList{cluster, messageArguments(messages)}}
}

func messageArguments(messages []driver.Message) argumentList {
	size := 0
	for i := range messages {
		size += len(messages[i].Entity) + len(messages[i].Key) + len(messages[i].Data)
	}
	payload := make([]byte, 0, size)
	var typ, entity, due, sent, reply, reminder, repeat, metadata, at, recipient, key, data column
	for _, m := range messages {
		typ.text(m.Type)
		entity.text(store.EntityKey(m.Entity))
		due.int(m.Due)
		sent.int(max(m.Sent, 0))
		reply.text(m.ReplyTo)
		reminder.text(m.Reminder)
		repeat.text(m.Repeat)
		metadata.text(m.Metadata)
		at.int(int64(len(payload) + 1))
		recipient.int(int64(len(m.Entity)))
		key.int(int64(len(m.Key)))
		data.int(int64(len(m.Data)))
		payload = append(append(append(payload, m.Entity...), m.Key...), m.Data...)
	}
	return argumentList{payload, typ, entity, due, sent, reply, reminder, repeat, metadata, at, recipient, key, data}
}

// A cancellation is a journal_typed_cancel.
type cancellation struct {
	name string
	due  int64
}

// cancellations leaves out the reminders that are known not to exist. shard is nil if the writer binds none.
func (w *writerState) cancellations(entity string, names []string, shard *binding) (all []cancellation) {
	for _, name := range names {
		known := w.reminders.get(reminderID{entity, name})
		if shard == nil || known.shard != shard {
			known.due = -1
		}
		if known.due != math.MaxInt64 {
			all = append(all, cancellation{name, known.due})
		}
	}
	return all
}

// rememberReminders records the reminders that a committed write has cancelled or set.
func (w *writerState) rememberReminders(write *driver.Write, cancels []string, shard *binding) {
	for _, name := range cancels {
		if name != driver.AllReminders {
			w.reminders.set(reminderID{write.Entity, name}, reminderState{shard, math.MaxInt64})
		}
	}
	for i := range write.Mail.Outbox {
		m := &write.Mail.Outbox[i]
		if m.Reminder == "" {
			continue
		}
		id := reminderID{write.Entity, m.Reminder}
		if known := w.reminders.get(id); known.shard == shard {
			w.reminders.set(id, reminderState{shard, min(known.due, m.Due, math.MaxInt64-1)})
		}
	}
}

// immediateMessages returns the keys of the entities that get immediate messages, and how much each.
func immediateMessages(messages []driver.Message) (entities []string, added []driver.Backlog) {
	index := make(map[string]int, len(messages))
	for _, m := range messages {
		if m.Due != 0 {
			continue
		}
		i, seen := index[m.Entity]
		if !seen {
			i, index[m.Entity] = len(entities), len(entities)
			entities, added = append(entities, store.EntityKey(m.Entity)), append(added, driver.Backlog{})
		}
		added[i] = sum(added[i], driver.Backlog{Messages: 1, Bytes: len(m.Data)})
	}
	return entities, added
}

func sum(a, b driver.Backlog) driver.Backlog {
	return driver.Backlog{Messages: a.Messages + b.Messages, Bytes: a.Bytes + b.Bytes}
}

// admitCall returns the call that checks a batch against the backlogs of its recipients.
func admitCall(b *driver.MessageBatch, recipients []string, added []driver.Backlog, v hintView) functionCall {
	var entity, floor, mark, messages, bytes column
	for i, h := range v.entities {
		known := sum(added[i], h.count)
		entity.text(recipients[i])
		floor.int(h.floor)
		mark.int(max(h.mark, h.floor-1))
		messages.int(int64(b.Limit.Messages - known.Messages))
		bytes.int(int64(b.Limit.Bytes - known.Bytes))
	}
	return functionCall{"inbox_reserve", argumentList{
		b.TypeID.Cluster, b.TypeID.Type, b.Writer, number(b.Number), number(v.horizon), entity, floor, mark, messages, bytes,
	}}
}

// repeatedBatch is what inbox_reserve reports in place of backlogs for a batch that is stored.
const repeatedBatch = "repeated"

// parseBacklogs decodes the report of inbox_reserve, which leaves out entities with nothing to say.
func parseBacklogs(report string, entities int) []backlogReport {
	found := make([]backlogReport, entities)
	for item := range strings.SplitSeq(report, ",") {
		var n [7]int64
		for i := range n {
			var field string
			field, item, _ = strings.Cut(item, " ")
			n[i], _ = strconv.ParseInt(field, 10, 64)
		}
		if i := n[0] - 1; i >= 0 && i < int64(entities) {
			found[i] = backlogReport{
				head: n[1], fits: n[2] == 1,
				added:   driver.Backlog{Messages: int(n[3]), Bytes: int(n[4])},
				settled: driver.Backlog{Messages: int(n[5]), Bytes: int(n[6])},
			}
		}
	}
	return found
}

// parseInboxState decodes the result of inbox_start.
func parseInboxState(text string) (s inboxState) {
	fields := strings.Split(text+"||||", "|")
	s.server, s.inserters, s.earliest = fields[0], strings.Fields(fields[2]), math.MaxInt64
	s.lastID, _ = strconv.ParseInt(fields[1], 10, 64)
	s.timed, _ = strconv.Atoi(fields[3])
	if due, err := strconv.ParseInt(fields[4], 10, 64); err == nil {
		s.earliest = due
	}
	return s
}
