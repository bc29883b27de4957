package cassandra

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// A message is the stored form of a [driver.Message]. Fields that may be invalid text are bytes.
type message struct {
	Due      int64  `json:"due,omitzero"`
	ID       int64  `json:"id,omitzero"`
	Type     string `json:"type"`
	Entity   []byte `json:"entity"`
	Sent     int64  `json:"sent"`
	Key      []byte `json:"key,omitempty"`
	ReplyTo  string `json:"reply_to,omitzero"`
	Reminder string `json:"reminder,omitzero"`
	Repeat   string `json:"repeat,omitzero"`
	Metadata []byte `json:"metadata,omitempty"`
	Data     []byte `json:"data"`
	Attempts int    `json:"attempts,omitzero"`
	Error    []byte `json:"error,omitempty"`
	// Outbox, if set, must be relayed completely before this message is received.
	Outbox outboxID `json:"outbox,omitzero"`
}

// newMessage leaves out what the store assigns.
func newMessage(m driver.Message) message {
	return message{
		Due: m.Due, Type: m.Type, Entity: []byte(m.Entity), Sent: m.Sent, Key: []byte(m.Key), ReplyTo: m.ReplyTo,
		Reminder: m.Reminder, Repeat: m.Repeat, Metadata: []byte(m.Metadata), Data: m.Data,
	}
}

func (m message) public() driver.Message {
	return driver.Message{
		Position: driver.Position{Due: m.Due, ID: m.ID}, Type: m.Type, Entity: string(m.Entity), Sent: m.Sent, Key: string(m.Key),
		ReplyTo: m.ReplyTo, Reminder: m.Reminder, Repeat: m.Repeat, Metadata: string(m.Metadata), Data: m.Data,
		Attempts: m.Attempts, Error: string(m.Error),
	}
}

// size estimates the bytes before encoding.
func (m message) size() int {
	return 100 + len(m.Type) + len(m.Entity) + len(m.Key) + len(m.ReplyTo) + len(m.Reminder) + len(m.Repeat) + len(m.Metadata) + len(m.Data)
}

// An event is the stored form of a [driver.ShardEvent], without its position.
type event struct {
	Entity   string `json:"entity"`
	Seq      int64  `json:"seq"`
	Name     string `json:"name"`
	Data     []byte `json:"data"`
	Checksum uint32 `json:"checksum"`
	Time     int64  `json:"time,omitzero"`
}

func (e event) size() int { return 100 + len(e.Entity) + len(e.Name) + len(e.Data) }

func recordSize(r driver.Record) int { return 100 + len(r.Name) + len(r.Data) }

// shortHash identifies a list of strings and numbers.
func shortHash(values ...any) string {
	sum := sha256.Sum256(cql.Encode(values))
	return base64.RawStdEncoding.EncodeToString(sum[:15])
}

// storedSyntax prints a value of package driver that has only numbers. Stored digests depend on that
// text, which names the package "store".
type storedSyntax struct{ value any }

func (s storedSyntax) GoString() string {
	return strings.ReplaceAll(fmt.Sprintf("%#v", s.value), "driver.", "store.")
}

// fullDigest identifies a write of any size, including its mail.
func fullDigest(w *driver.Write) string {
	sum := sha256.New()
	add := func(data []byte, fields ...any) {
		fmt.Fprintf(sum, "%d %#v", len(data), fields)
		sum.Write(data)
	}
	add(nil, storedSyntax{w.Ownership.Epoch}, w.After, w.Prune, len(w.Events), storedSyntax{w.Mail.Acks}, w.Mail.Cancels)
	for _, e := range w.Events {
		add(e.Data, e.Seq, e.Name)
	}
	for _, r := range w.Results {
		add(r.Data, r.Key)
	}
	if s := w.Snapshot; s != nil {
		add(s.Data, s.Seq, s.Name)
	}
	for _, m := range w.Mail.Outbox {
		add(m.Data, m.Due, m.Type, m.Entity, m.Sent, m.Key, m.ReplyTo, m.Reminder, m.Repeat, m.Metadata)
	}
	for _, e := range w.Entries {
		add(e.Value, e.Index, e.Keys, e.Unique, e.ValueOnly)
	}
	return base64.RawStdEncoding.EncodeToString(sum.Sum(nil)[:15])
}
