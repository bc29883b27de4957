package postgres

import (
	"errors"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/store"
)

// codeNoMessage is the exception of inbox_apply.
const codeNoMessage = "TR004"

// raised returns the items in the detail of an exception with the given code.
func raised(err error, code string) []string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == code {
		return strings.Split(e.Detail, ",")
	}
	return nil
}

// insertCall returns an expression that stores messages.
func insertCall(cluster string, messages []store.Message) (call script) {
	if len(messages) == 0 {
		call.add(`true`)
		return call
	}
	var payload []byte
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
	call.add(`inbox_insert($1)`, argumentList{cluster, payload, typ, entity, due, sent, reply, reminder, repeat, metadata, at, recipient, key, data})
	return call
}

// ackColumns lists the acknowledgements of a batch, with the index of each one's write.
type ackColumns struct{ write, entity, due, id, next column }

func acksOf(b store.Batch) (c ackColumns) {
	for i := range b.Writes {
		for _, a := range b.Writes[i].Mail.Acks {
			c.write.int(int64(i))
			c.entity.text(b.Writes[i].Entity)
			c.due.int(a.Due)
			c.id.int(a.ID)
			c.next.int(a.Next)
		}
	}
	return c
}

// mailCheck returns a text expression that changes nothing: NULL, or a list for missingMail. A
// commit evaluates it first, because the server logs an exception together with all payloads.
func mailCheck(b store.Batch) (call script) {
	if acks, r := acksOf(b), b.Ring(); len(acks.id) == 0 {
		call.add(`NULL::text`)
	} else {
		call.add(`inbox_missing($1)`, argumentList{r.Cluster, r.Type, acks.write, acks.entity, acks.due, acks.id})
	}
	return call
}

// mailCall returns an expression that applies the mail of a batch.
func mailCall(b store.Batch) (call script) {
	var canceller, name column
	var outbox []store.Message
	for i := range b.Writes {
		w := &b.Writes[i]
		for _, reminder := range w.Mail.Cancels {
			canceller.text(w.Entity)
			name.text(reminder)
		}
		outbox = append(outbox, w.Mail.Outbox...)
	}
	acks, r := acksOf(b), b.Ring()
	insert := insertCall(r.Cluster, outbox)
	if len(acks.id)+len(name) == 0 {
		return insert
	}
	call.add(`CASE WHEN inbox_apply($1) THEN $2 END`,
		argumentList{r.Cluster, r.Type, acks.write, acks.entity, acks.due, acks.id, acks.next, canceller, name}, insert)
	return call
}

// missingMail refuses the writes in a comma-separated list of indexes.
func missingMail(list string) store.Refusals {
	refused := store.Refusals{}
	for item := range strings.SplitSeq(list, ",") {
		if i, err := strconv.Atoi(item); err == nil {
			refused[i] = store.ErrNoMessage
		}
	}
	return refused
}

// mailRefusals decodes the exception of inbox_apply.
func mailRefusals(err error) store.Refusals {
	return missingMail(strings.Join(raised(err, codeNoMessage), ","))
}

// immediateMessages returns the keys of the entities that get immediate messages, and how much each.
func immediateMessages(messages []store.Message) (entities []string, added []store.Backlog) {
	index := make(map[string]int, len(messages))
	for _, m := range messages {
		if m.Due != 0 {
			continue
		}
		i, seen := index[m.Entity]
		if !seen {
			i, index[m.Entity] = len(entities), len(entities)
			entities, added = append(entities, store.EntityKey(m.Entity)), append(added, store.Backlog{})
		}
		added[i] = sum(added[i], store.Backlog{Messages: 1, Bytes: len(m.Data)})
	}
	return entities, added
}

func sum(a, b store.Backlog) store.Backlog {
	return store.Backlog{Messages: a.Messages + b.Messages, Bytes: a.Bytes + b.Bytes}
}

// admitCall returns the call that checks a batch against the backlogs of its recipients.
func admitCall(b *store.MessageBatch, recipients []string, added []store.Backlog, v hintView) (call script) {
	var entity, floor, mark, messages, bytes column
	for i, h := range v.entities {
		known := sum(added[i], h.count)
		entity.text(recipients[i])
		floor.int(h.floor)
		mark.int(max(h.mark, h.floor-1))
		messages.int(int64(b.Limit.Messages - known.Messages))
		bytes.int(int64(b.Limit.Bytes - known.Bytes))
	}
	call.add(`inbox_reserve($1)`, argumentList{b.Ring.Cluster, b.Ring.Type, b.Writer, b.Number, v.horizon, entity, floor, mark, messages, bytes})
	return call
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
				added:   store.Backlog{Messages: int(n[3]), Bytes: int(n[4])},
				settled: store.Backlog{Messages: int(n[5]), Bytes: int(n[6])},
			}
		}
	}
	return found
}

// parseInboxState decodes the result of inbox_state.
func parseInboxState(text string) (s inboxState) {
	fields := strings.Split(text+"||", "|")
	s.server, s.inserters = fields[0], strings.Fields(fields[2])
	s.lastID, _ = strconv.ParseInt(fields[1], 10, 64)
	return s
}
