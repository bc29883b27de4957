package postgres

import (
	"slices"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A batchMail is the part of a commit that concerns messages and does not depend on the writer's state.
type batchMail struct {
	batch    *driver.Batch
	hints    *inboxHints
	messages []driver.Message // all outboxes
	cancels  [][]string       // of each write, without the names of new reminders
	ordered  []int            // those whose receipt asks whether they are first
	view     hintView         // of their recipients
}

func newBatchMail(b *driver.Batch, hints *inboxHints) *batchMail {
	count := 0
	for i := range b.Writes {
		count += len(b.Writes[i].Mail.Outbox)
	}
	m := &batchMail{batch: b, hints: hints, messages: make([]driver.Message, 0, count), cancels: make([][]string, len(b.Writes))}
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
func withoutNewNames(mail *driver.Mail) []string {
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
func acknowledgedTwice(writes []driver.Write) (refused driver.Refusals) {
	for i := range writes {
		acks := writes[i].Mail.Acks
		if len(acks) < 2 {
			continue
		}
		seen := make(map[driver.Position]bool, len(acks))
		for _, ack := range acks {
			seen[ack.Position] = true
		}
		if len(seen) == len(acks) {
			continue
		}
		if refused == nil {
			refused = driver.Refusals{}
		}
		refused[i] = store.ErrNoMessage
	}
	return refused
}

// addTo adds all but the cancellations. The hints say where to look for the first message of each recipient.
func (m *batchMail) addTo(in *request) {
	for i := range m.batch.Writes {
		w := &m.batch.Writes[i]
		for _, ack := range w.Mail.Acks {
			in.acks.row().index(i).text(w.Ownership.Shard.Type).text(w.Entity).int(ack.Due).int(ack.ID).int(ack.Next)
		}
		for _, r := range w.Mail.Recalls {
			in.recalls.row().text(r.Type).text(store.EntityKey(r.Entity)).int(r.ID)
		}
	}
	for i := range m.messages {
		one := &m.messages[i]
		in.outbox.row().text(one.Type).text(store.EntityKey(one.Entity)).int(one.Due).int(max(one.Sent, 0)).
			text(one.ReplyTo).text(one.Reminder).text(one.Repeat).text(one.Metadata).
			bytes(&in.payload, []byte(one.Entity)).index(len(one.Key)).index(len(one.Data))
		in.payload = append(append(in.payload, one.Key...), one.Data...)
	}
	if len(m.ordered) == 0 {
		return
	}
	recipients := m.recipients()
	m.view = m.hints.floors(recipients)
	for i, to := range recipients {
		in.inboxes.row().text(to.ring.Type).text(to.entity).int(m.view.entities[i].floor)
	}
}

// recipients returns those of the ordered messages.
func (m *batchMail) recipients() []recipient {
	all := make([]recipient, len(m.ordered))
	for n, i := range m.ordered {
		all[n] = recipient{driver.TypeID{Cluster: m.batch.TypeID().Cluster, Type: m.messages[i].Type}, store.EntityKey(m.messages[i].Entity)}
	}
	return all
}

// stored fills in the receipts.
func (m *batchMail) stored(o *outcome) {
	for i := range m.messages {
		if r := m.messages[i].Receipt; r != nil && !r.Order {
			r.Fill(o.messages[i], false)
		}
	}
	if len(m.ordered) == 0 {
		return
	}
	_, valid := m.hints.observe(m.view, o.inbox)
	if valid {
		m.hints.raiseFloors(m.view, m.recipients(), o.firsts)
	}
	for n, i := range m.ordered {
		m.messages[i].Receipt.Fill(o.messages[i], valid && o.firsts[n] == o.messages[i])
	}
}
