package note

import (
	"cmp"

	"github.com/troupe-go/troupe/store/driver"
)

// A Decoded is a stored message together with its [Note]. The inbox decodes a message when it reads
// it, and passes this value on, so that no later step looks at the text of the field Error.
//
// Copies of a Decoded share the message. Its field Error must not be changed, because the note would
// then disagree with it; use [Decoded.With].
type Decoded struct {
	*driver.Message
	note *Note // nil for the zero Note, so that a message that has never failed needs no allocation
}

// Decode parses a message's note.
func Decode(m *driver.Message) Decoded {
	if m.Error == "" {
		return Decoded{Message: m}
	}
	return Decoded{m, new(Parse(m.Error))}
}

// AppendDecoded decodes messages, and appends them to dst. The results point into messages.
func AppendDecoded(dst []Decoded, messages []driver.Message) []Decoded {
	if room := cap(dst) - len(dst); room < len(messages) {
		dst = append(make([]Decoded, 0, len(dst)+len(messages)), dst...)
	}
	for i := range messages {
		dst = append(dst, Decode(&messages[i]))
	}
	return dst
}

// Note returns what earlier attempts have recorded about the message.
func (m Decoded) Note() Note {
	if m.note == nil {
		return Note{}
	}
	return *m.note
}

// With returns a copy of the message that has another count of attempts and another note, and is
// ready to be stored.
func (m Decoded) With(attempts int, n Note) Decoded {
	changed := *m.Message
	changed.Attempts, changed.Error = attempts, n.String()
	return Decoded{&changed, &n}
}

// Scheduled returns when the message was due before any retry postponed it, or 0 for an immediate one.
func (m Decoded) Scheduled() int64 { return cmp.Or(m.Note().Scheduled, m.Due) }

// DueSince returns the time from which the message has been waiting, and from which its age counts.
// A message that was scheduled for a time in the past has waited only since it was sent.
func (m Decoded) DueSince() int64 { return max(m.Scheduled(), m.Sent) }

// FirstID returns the message's ID, or that which a single reminder had before its dead letter was retried.
func (m Decoded) FirstID() int64 { return cmp.Or(m.Note().FirstID, m.ID) }
