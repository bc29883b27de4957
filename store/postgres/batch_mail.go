package postgres

import (
	"slices"

	"github.com/troupe-go/troupe/store"
)

// A batchMail is the part of a commit that concerns messages and does not depend on the writer's state.
type batchMail struct {
	batch    *store.Batch
	hints    *inboxHints
	messages []store.Message // all outboxes
	cancels  [][]string      // of each write, without the names of new reminders
	ordered  []int           // those whose receipt asks whether they are first
	view     hintView        // of their recipients
}

func newBatchMail(b *store.Batch, hints *inboxHints) *batchMail {
	count := 0
	for i := range b.Writes {
		count += len(b.Writes[i].Mail.Outbox)
	}
	m := &batchMail{batch: b, hints: hints, messages: make([]store.Message, 0, count), cancels: make([][]string, len(b.Writes))}
	for i := range b.Writes {
		m.cancels[i] = withoutNewNames(&b.Writes[i].Mail)
		m.messages = append(m.messages, b.Writes[i].Mail.Outbox...)
	}
	for i := range m.messages {
		if r := m.messages[i].Receipt; r != nil && r.Order {
			m.ordered = append(m.ordered, i)
		}
	}
	return m
}

// withoutNewNames returns the cancellations that may find a reminder.
func withoutNewNames(mail *store.Mail) []string {
	var unused map[string]bool
	for i := range mail.Outbox {
		if m := &mail.Outbox[i]; m.Reminder != "" && m.Receipt != nil {
			if unused == nil {
				unused = map[string]bool{}
			}
			unused[m.Reminder] = true
		}
	}
	if unused == nil {
		return mail.Cancels
	}
	return slices.DeleteFunc(slices.Clone(mail.Cancels), func(name string) bool { return unused[name] })
}

// acknowledgedTwice refuses the writes that acknowledge a message more than once.
func (m *batchMail) acknowledgedTwice() (refused store.Refusals) {
	for i := range m.batch.Writes {
		acks := m.batch.Writes[i].Mail.Acks
		if len(acks) < 2 {
			continue
		}
		seen := make(map[store.Position]bool, len(acks))
		for _, ack := range acks {
			seen[ack.Position] = true
		}
		if len(seen) == len(acks) {
			continue
		}
		if refused == nil {
			refused = store.Refusals{}
		}
		refused[i] = store.ErrNoMessage
	}
	return refused
}

func (m *batchMail) acks() argumentList {
	var write, entity, due, id, next column
	for i := range m.batch.Writes {
		w := &m.batch.Writes[i]
		for _, ack := range w.Mail.Acks {
			write.int(int64(i))
			entity.text(w.Entity)
			due.int(ack.Due)
			id.int(ack.ID)
			next.int(ack.Next)
		}
	}
	return columns(write, entity, due, id, next)
}

func (m *batchMail) recalls() argumentList {
	var typ, entity, id column
	for i := range m.batch.Writes {
		for _, r := range m.batch.Writes[i].Mail.Recalls {
			typ.text(r.Type)
			entity.text(store.EntityKey(r.Entity))
			id.int(r.ID)
		}
	}
	return columns(typ, entity, id)
}

func (m *batchMail) outbox() argumentList {
	if len(m.messages) == 0 {
		return nil
	}
	return messageArguments(m.messages)
}

// recipients returns those of the ordered messages.
func (m *batchMail) recipients() []recipient {
	all := make([]recipient, len(m.ordered))
	for n, i := range m.ordered {
		all[n] = recipient{store.Ring{Cluster: m.batch.Ring().Cluster, Type: m.messages[i].Type}, store.EntityKey(m.messages[i].Entity)}
	}
	return all
}

// inboxes returns where to look for the first message of each recipient, according to the hints.
func (m *batchMail) inboxes() argumentList {
	if len(m.ordered) == 0 {
		return nil
	}
	var typ, entity, floor column
	recipients := m.recipients()
	m.view = m.hints.floors(recipients)
	for i, to := range recipients {
		typ.text(to.ring.Type)
		entity.text(to.entity)
		floor.int(m.view.entities[i].floor)
	}
	return columns(typ, entity, floor)
}

// stored fills in the receipts. ids has those of all messages, and firsts those of the first messages in
// the inboxes. state is the result of inbox_state.
func (m *batchMail) stored(ids, firsts []int64, state string) {
	for i := range m.messages {
		if r := m.messages[i].Receipt; r != nil && !r.Order {
			r.Fill(ids[i], false)
		}
	}
	if len(m.ordered) == 0 {
		return
	}
	_, valid := m.hints.observe(m.view, parseInboxState(state))
	if valid {
		m.hints.raiseFloors(m.view, m.recipients(), firsts)
	}
	for n, i := range m.ordered {
		m.messages[i].Receipt.Fill(ids[i], valid && firsts[n] == ids[i])
	}
}
