package driver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// Inbox is the part of a store.Store that holds durable messages, reminders and dead letters.
// [Journal.Commit] applies [Write.Mail] in the same transaction as the rest of a write.
//
// Its methods take entity IDs, not their store.EntityKey. Times are microseconds since 1970, on the
// nodes' clocks.
type Inbox interface {
	// Enqueue stores all messages of a batch or none. Refusals and repeats are as for Commit. In a
	// store without transactions across entities, a batch that ends in store.ErrUnknown may be stored in part
	// until it is repeated.
	Enqueue(ctx context.Context, b MessageBatch) error
	// Receive returns a page for each distinct entity: its immediate messages by ID, and then those
	// that are due at now. See [MessagePage] for the limits.
	Receive(ctx context.Context, r TypeID, entities []string, now int64) ([]MessagePage, error)
	// Pending lists up to limit messages that follow after and are due at until, ordered by Due and
	// ID. Only Type, Entity, Position and Sent are set.
	Pending(ctx context.Context, cluster string, after Position, until int64, limit int) ([]Message, error)
	// RecordFailure stores the Attempts and Error of a message, if it still exists. If dead is set,
	// the message becomes a dead letter with a new ID, and is acknowledged with next as Ack.Next.
	// That of a repeating reminder replaces the entity's earlier one with the same Reminder and Data.
	RecordFailure(ctx context.Context, cluster string, m Message, dead bool, next int64) error
	// DeadLetters returns a page, limited as in [State.List], of dead letters with IDs above after.
	DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]Message, error)
	// CountDeadLetters returns the number of dead letters of each type that has some.
	CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error)
	// RemoveDeadLetter deletes a dead letter and reports whether it existed. With retry, it becomes
	// a new immediate message, sent at now.
	RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error)

	// EraseDeadLetters deletes an entity's dead letters without reading those of others. After an
	// error some may remain, and it can be repeated.
	EraseDeadLetters(ctx context.Context, r TypeID, entity string) error

	// Messages returns a page of the cluster's messages that follow after, ordered by Due and ID.
	// Its pages, and those of Reminders, are limited as in [State.List].
	Messages(ctx context.Context, cluster string, after Position, limit int) ([]Message, error)
	// Reminders returns a page of an entity's reminders, ordered by name, starting at from.
	Reminders(ctx context.Context, r TypeID, entity, from string, limit int) ([]Message, error)
	// PostponeReminder stores the Attempts and Error of a reminder, if it still exists, and makes it
	// due at a later time.
	PostponeReminder(ctx context.Context, cluster string, m Message, due int64) error
	// DeleteReminder deletes the named reminder and reports whether it existed.
	DeleteReminder(ctx context.Context, r TypeID, entity, name string) (bool, error)
	// RetryReminder deletes a dead letter, and gives a reminder of the same entity its Error, no Attempts and a due
	// time that may be earlier than before. Its ID may change. If due is 0, the reminder is deleted instead.
	// RetryReminder changes nothing and returns false unless both exist.
	RetryReminder(ctx context.Context, cluster string, letter int64, reminder Message, due int64) (bool, error)
}

// A Confirmer is a store.Store whose Pending may also list messages that are not stored. That is harmless for
// waking their entities, but a caller that shows the list confirms it first.
type Confirmer interface {
	// Confirm returns those messages of a page of Pending that are stored, in the same order.
	Confirm(ctx context.Context, cluster string, page []Message) ([]Message, error)
}

// A BacklogCounter is a store.Store that knows the exact backlog of an entity, although its Pending may list too
// many messages. A node asks it before it refuses sends because of a scan.
type BacklogCounter interface {
	// Backlogs returns the immediate messages that are stored for each entity.
	Backlogs(ctx context.Context, r TypeID, entities []string) ([]Backlog, error)
}

// A Position identifies one occurrence of a message.
type Position struct {
	Due int64 // 0 for an immediate message
	ID  int64 // assigned by the store, in ascending order
}

// Compare orders positions by Due and then by ID.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Due, q.Due), cmp.Compare(p.ID, q.ID))
}

// A Message is a durable message, a reminder or a dead letter.
type Message struct {
	Position
	Type, Entity string // the recipient
	Sent         int64
	Key          string // the idempotency key, or empty
	ReplyTo      string // identifies an ask, or empty
	Reminder     string // the reminder's name, or empty
	Repeat       string // the schedule of a repeating reminder, or empty
	Metadata     string // of interceptors, URL-encoded
	Data         []byte
	Attempts     int    // that have failed
	Error        string // of the last attempt
	// Receipt, if set in an outbox, asks where the message is stored. It is not stored itself. A reminder
	// that has one has a name that its entity has not used before.
	Receipt *Receipt
}

// A Receipt tells the sender of a message where [Journal.Commit] has stored it, which spares the
// recipient a read. A store need not fill it in. One that does must apply [Mail.Recalls].
type Receipt struct {
	// Order asks whether the message, which must be immediate, is the first of its recipient's.
	Order bool

	id    atomic.Int64
	first atomic.Bool
}

// Fill records the message's ID once the commit has succeeded. first means that the recipient had no
// other immediate message with a lower ID, at some time during the commit.
func (r *Receipt) Fill(id int64, first bool) {
	r.first.Store(first)
	r.id.Store(id)
}

// Stored returns what was filled in. The ID is 0 until then, and for a nil Receipt.
func (r *Receipt) Stored() (id int64, first bool) {
	if r == nil {
		return 0, false
	}
	id = r.id.Load()
	return id, id != 0 && r.first.Load()
}

// Check validates a new message. Entity and Key may hold any bytes.
func (m *Message) Check() error {
	err := cmp.Or(checkName("type", m.Type, maxJournalKey),
		checkRange("entity ID length", int64(len(m.Entity)), 1, MaxKey),
		checkRange("idempotency key length", int64(len(m.Key)), 0, MaxKey),
		checkRange("message size", int64(len(m.Data)), 0, MaxValue),
		checkRange("due time", m.Due, 0, math.MaxInt64))
	if m.Metadata != "" {
		err = cmp.Or(err, checkName("metadata", m.Metadata, MaxValue))
	}
	for _, text := range [...]string{m.ReplyTo, m.Reminder, m.Repeat} {
		if text != "" {
			err = cmp.Or(err, CheckReminder(text))
		}
	}
	return err
}

// CheckReminder validates the name of a reminder.
func CheckReminder(name string) error { return checkName("reminder", name, 512) }

// Mail is the part of a [Write] that changes messages. Its fields are applied in order.
type Mail struct {
	Acks    []Ack     // of the entity's messages, which must exist
	Cancels []string  // names of the entity's reminders, or AllReminders
	Outbox  []Message // a reminder must be for the entity itself, and its name in Cancels
	Recalls []Recall  // of messages from earlier commits, whose Receipt was filled in
}

// A Recall deletes an immediate message of any entity, unless it is gone or is being acknowledged.
type Recall struct {
	Type, Entity string
	ID           int64
}

// AllReminders in [Mail.Cancels] cancels all of an entity's reminders.
const AllReminders = ""

// An Ack deletes a message or, if Next is not 0, makes it due again at that time, which must
// not be earlier than before.
type Ack struct {
	Position
	Next int64
}

// Empty reports whether m changes nothing.
func (m *Mail) Empty() bool { return len(m.Acks)+len(m.Cancels)+len(m.Outbox)+len(m.Recalls) == 0 }

// Cancelled reports whether m cancels or replaces the named reminder.
func (m *Mail) Cancelled(name string) bool {
	return name != "" && (slices.Contains(m.Cancels, name) || slices.Contains(m.Cancels, AllReminders))
}

// CancelledFunc returns Cancelled in a form that takes constant time for each message.
func (m *Mail) CancelledFunc() func(Message) bool {
	if len(m.Cancels) <= 8 {
		return func(o Message) bool { return m.Cancelled(o.Reminder) }
	}
	names := make(map[string]bool, len(m.Cancels))
	for _, name := range m.Cancels {
		names[name] = true
	}
	return func(o Message) bool { return o.Reminder != "" && (names[o.Reminder] || names[AllReminders]) }
}

// Merge adds the changes of a later command.
func (m *Mail) Merge(later Mail) {
	if len(later.Cancels) > 0 {
		m.Outbox = slices.DeleteFunc(m.Outbox, later.CancelledFunc())
		m.Cancels = slices.Compact(append(m.Cancels, later.Cancels...))
	}
	m.Acks, m.Outbox = append(m.Acks, later.Acks...), append(m.Outbox, later.Outbox...)
	m.Recalls = append(m.Recalls, later.Recalls...)
}

func (m *Mail) check() (err error) {
	for _, name := range m.Cancels {
		if name != AllReminders {
			err = cmp.Or(err, CheckReminder(name))
		}
	}
	for i := range m.Outbox {
		err = cmp.Or(err, m.Outbox[i].Check())
	}
	return err
}

// A Backlog is an amount of immediate messages for one entity.
type Backlog struct{ Messages, Bytes int }

// A MessageBatch is one transaction of new messages for entities of one type.
type MessageBatch struct {
	TypeID   TypeID
	Writer   string // see Batch
	Number   int64
	Limit    Backlog // the batches of several senders may together exceed it
	Messages []Message
}

// Check validates a batch. Drivers call it first.
func (b *MessageBatch) Check() error {
	return cmp.Or(CheckTypeID(b.TypeID), checkName("writer", b.Writer, maxJournalKey),
		checkRange("batch number", b.Number, 1, math.MaxInt64), (&Mail{Outbox: b.Messages}).check())
}

// Admit returns [Refusals] for the messages that exceed b.Limit, or nil. It calls stored once for
// each recipient of an immediate message.
func (b *MessageBatch) Admit(stored func(entity string) Backlog) error {
	refused, backlogs := Refusals{}, map[string]Backlog{}
	for i, m := range b.Messages {
		if m.Due != 0 {
			continue
		}
		has, known := backlogs[m.Entity]
		if !known {
			has = stored(m.Entity)
		}
		if has.Messages >= b.Limit.Messages || has.Bytes+len(m.Data) > b.Limit.Bytes {
			refused[i] = fmt.Errorf("%w: %s %.80q has %d messages of %d bytes in total", storebase.ErrBacklog, m.Type, m.Entity, has.Messages, has.Bytes)
		} else {
			has = Backlog{has.Messages + 1, has.Bytes + len(m.Data)}
		}
		backlogs[m.Entity] = has
	}
	if len(refused) > 0 {
		return refused
	}
	return nil
}

// A MessagePage is the front of an entity's inbox. Its immediate and its timed messages each end, at
// the latest, at ReceiveMessages or ReceiveBytes, or once all pages of the call reach [PageBytes].
type MessagePage struct {
	Messages []Message
	Next     int64 // the earliest Due, but at least 1, of the messages left out; 0 if there are none
}

// Limits of a [MessagePage].
const (
	ReceiveMessages = 256
	ReceiveBytes    = 256 << 10
)

// Leave records that a message was left out of the page.
func (p *MessagePage) Leave(due int64) {
	if due = max(due, 1); p.Next == 0 || due < p.Next {
		p.Next = due
	}
}

// Filler is for drivers. It returns a function that adds the next immediate, or the next timed,
// message to p, and reports whether to continue. total counts the bytes of the whole call.
func (p *MessagePage) Filler(now int64, total *int) func(Message) bool {
	var has Backlog
	return func(m Message) bool {
		if m.Due > now || has.Messages >= ReceiveMessages || has.Bytes >= ReceiveBytes || *total >= PageBytes {
			p.Leave(m.Due)
			return false
		}
		has = Backlog{has.Messages + 1, has.Bytes + len(m.Data)}
		p.Messages, *total = append(p.Messages, m), *total+len(m.Data)
		return true
	}
}
