// Package message has what the parts of package shard share: a user's message with its routing
// state, the queue in which messages wait, and the accounts of queued and dropped messages.
//
// A message has one holder at a time, and is passed by value between queues. It is charged to the
// type's budget while it is in a queue or awaits its settlement, and not while it is in a mailbox.
// The exception is a large local message; see [Deposit].
//
// The package has no lock. Each holder guards its own messages.
package message

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/wire"
)

// A Message is a user's message with its routing state. It has a Body, a Payload, or both.
type Message struct {
	ID   string // of the entity
	Body Body
	Size int  // the bytes that are charged for it; constant while it is charged
	Tag  *Tag // nil without metadata

	// These are set by Encode.
	Payload []byte       // the wire name and the encoded value
	Ask     wire.Pending // nil for a tell

	Deadline time.Time // when the asker gives up; zero for a tell and for an ask without a limit
	Since    time.Time // about when it began its present wait; zero if that is recent

	// Request is set while the message's sender keeps a copy, and waits for its outcome. That sender
	// can be this node.
	Request Request

	History
	IsOrdered bool // it has been put in order; see shard.Type.Order
}

// History is what a sender remembers of a message over several owners.
type History struct {
	Origin *member.ID // the original sender; nil for this node
	Number uint64     // among that sender's messages for the shard; zero until it is first sent
	Serial uint64     // the same among all that this node has sent, whatever their origin

	Flags    envelope.Flags
	Failures uint8 // the owners that have failed while they had the message
}

// A Request is an owner's record of a message whose sender keeps a copy. It is the message's receipt
// in the mailbox. Either Handled or Return must be called, once.
type Request interface {
	extension.Receipt
	// Return gives the message back to its sender.
	Return()
	// IsRepeat reports whether a handler may have had the message before.
	IsRepeat() bool
}

// Encode sets the payload, unless there is one. It fails for a message that cannot travel.
func (m *Message) Encode() error {
	if m.Payload != nil {
		return nil
	}
	payload, ask, err := m.Body.Append(nil)
	if err != nil {
		return fmt.Errorf("encode %T: %w", m.Body.Value(), err)
	}
	m.SetEncoding(payload, ask)
	return nil
}

// SetEncoding takes the result of wire.Protocol.Append.
func (m *Message) SetEncoding(payload []byte, ask wire.Pending) {
	m.Payload, m.Ask = payload, ask
	if ask != nil {
		m.Deadline, _ = ask.Deadline()
	}
}

// Tracker returns the tracker of the message's ask, which is zero for a tell.
func (m *Message) Tracker() askstate.Tracker {
	switch {
	case m.Ask != nil:
		return m.Ask.Tracker()
	case m.Body != nil:
		return m.Body.Tracker()
	}
	return askstate.Tracker{}
}

// IsAsk reports whether a reply is expected.
func (m *Message) IsAsk() bool { return !m.Tracker().IsZero() }

// IsMove reports whether m carries the state of an in-memory entity to its next incarnation.
func (m *Message) IsMove() bool { return m.Body != nil && m.Body.Name() == extension.MoveMessage }

// IsRepeat reports whether a handler may have had the message before.
func (m *Message) IsRepeat() bool {
	return m.Flags.Has(envelope.FlagRepeat) || m.Request != nil && m.Request.IsRepeat()
}

// IsExpired reports whether m is an ask whose caller has given up, and that may be skipped. An ask
// that a handler has stashed or forwarded can be the second half of work that has begun, so it is
// skipped only if it would have to be repeated.
func (m *Message) IsExpired(now time.Time) bool {
	ask := m.Tracker()
	hasEnded := timing.Due(m.Deadline, now) || ask.Abandoned()
	return hasEnded && (!ask.Started() || m.Flags.Has(envelope.FlagRepeat))
}

// Receipt returns what goes into the mailbox with m, or nil.
func (m *Message) Receipt() extension.Receipt {
	switch {
	case m.Request != nil:
		return m.Request
	case m.Tag != nil:
		return m.Tag
	}
	return nil
}

// Describe fills in the fields of a request that the message itself determines. It keeps a time left that is known.
func (m *Message) Describe(r *envelope.Request) {
	r.Flags, r.Number, r.Origin = m.Flags, m.Number, m.Origin
	if m.Tag != nil {
		r.Metadata = string(m.Tag.Metadata)
	}
	if m.Ask == nil {
		return
	}
	r.Flags |= envelope.FlagAsk
	if r.Left <= 0 && !m.Deadline.IsZero() {
		r.Left = max(time.Until(m.Deadline), time.Microsecond)
	}
}
