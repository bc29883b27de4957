package postgres

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/store"
)

// The exceptions of inbox_admit and inbox_acknowledge.
const (
	codeBacklog   = "TR003"
	codeNoMessage = "TR004"
)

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

// mailCall returns an expression that applies the mail of a batch.
func mailCall(b store.Batch) (call script) {
	var write, entity, due, id, next, canceller, name column
	var outbox []store.Message
	for i := range b.Writes {
		w := &b.Writes[i]
		for _, a := range w.Mail.Acks {
			write.int(int64(i))
			entity.text(w.Entity)
			due.int(a.Due)
			id.int(a.ID)
			next.int(a.Next)
		}
		for _, reminder := range w.Mail.Cancels {
			canceller.text(w.Entity)
			name.text(reminder)
		}
		outbox = append(outbox, w.Mail.Outbox...)
	}
	r := b.Ring()
	insert := insertCall(r.Cluster, outbox)
	if len(id)+len(name) == 0 {
		return insert
	}
	call.add(`CASE WHEN inbox_acknowledge($1) THEN $2 END`, argumentList{r.Cluster, r.Type, write, entity, due, id, next, canceller, name}, insert)
	return call
}

// mailRefusals decodes the exception of inbox_acknowledge.
func mailRefusals(err error) store.Refusals {
	refused := store.Refusals{}
	for _, item := range raised(err, codeNoMessage) {
		if i, err := strconv.Atoi(item); err == nil {
			refused[i] = store.ErrNoMessage
		}
	}
	return refused
}

// admitCall returns an expression that checks a batch, and the recipients that it checks.
func admitCall(b *store.MessageBatch) (call script, recipients []string) {
	added := make(map[string]store.Backlog, len(b.Messages))
	for _, m := range b.Messages {
		if m.Due != 0 {
			continue
		}
		sum, seen := added[m.Entity]
		if !seen {
			recipients = append(recipients, m.Entity)
		}
		added[m.Entity] = store.Backlog{Messages: sum.Messages + 1, Bytes: sum.Bytes + len(m.Data)}
	}
	var entity, messages, bytes column
	for _, id := range recipients {
		entity.text(store.EntityKey(id))
		messages.int(int64(b.Limit.Messages - added[id].Messages))
		bytes.int(int64(b.Limit.Bytes - added[id].Bytes))
	}
	call.add(`inbox_admit($1)`, argumentList{b.Ring.Cluster, b.Ring.Type, b.Writer, b.Number, entity, messages, bytes})
	return call, recipients
}

// fullBacklogs decodes the exception of inbox_admit.
func fullBacklogs(err error, recipients []string) map[string]store.Backlog {
	full := map[string]store.Backlog{}
	for _, item := range raised(err, codeBacklog) {
		var i uint
		var has store.Backlog
		if _, err := fmt.Sscan(item, &i, &has.Messages, &has.Bytes); err == nil && i < uint(len(recipients)) {
			full[recipients[i]] = has
		}
	}
	return full
}
