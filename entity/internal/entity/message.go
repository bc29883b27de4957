package entity

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/structure"
)

// A Message is an encoded call. Package entity exports this type, so whatever only Troupe may use
// is a function of this package, and not a method.
type Message struct {
	Method  string   // the name of the method, possibly after a reserved prefix
	Arg     []byte   // the encoded argument, or an envelope
	Key     string   `cbor:",omitempty"` // the idempotency key
	Callers []string `cbor:",omitempty"` // the entities that wait for this call, as type/ID
	Timer   bool     `cbor:",omitempty"` // one of the entity's own timers has sent it
	HTTP    bool     `cbor:",omitempty"` // a gateway has stored it, or has sent it with a quoted key
	Caller  []byte   `cbor:",omitempty"` // the encoded identity on whose behalf it runs
	Empties []byte   `cbor:",omitempty"` // the empty lists and maps that omitempty has left out of Arg
	Socket  string   `cbor:",omitempty"` // the key of the connection that has made the call

	// Sent is in Unix microseconds. It is set for a plain message with the sender's own key, and
	// for a call from work that may be repeated.
	Sent int64 `cbor:",omitempty"`

	timer *Timer              `cbor:"-"` // set only for a transaction, and with KeepTimers
	probe *Probe              `cbor:"-"` // set only in the message that borrows an entity
	reply actor.Reply[[]byte] // zero in a one-way message

	// Nonce identifies a call without a key, so that the keys of its nested calls are the same when
	// it is redelivered.
	Nonce uint64 `cbor:",omitempty"`
	// KeyTTL is how long the recipient must remember a derived key. It replaces the recipient's own
	// setting.
	KeyTTL time.Duration `cbor:",omitempty"`

	// SenderWaits marks a send from a node that only calls. Its method gets the time limit of any
	// send, and not the sender's deadline. It is never set in a stored message.
	SenderWaits bool `cbor:",omitempty"`
	// Refusable marks the start of a run from outside any method, which may be refused in an
	// overload. It is never set in a stored message.
	Refusable bool `cbor:",omitempty"`
}

// WithReply implements [actor.Request].
func (m Message) WithReply(r actor.Reply[[]byte]) Message {
	m.reply = r
	return m
}

// MessageName returns the method, which names the message in errors and traces.
func (m Message) MessageName() string {
	if prefix, method := SplitMethod(m.Method); prefix != WatchPrefix && prefix != ExpirePrefix {
		return method
	}
	return strings.TrimSuffix(m.Method, ":")
}

// Argument returns the bytes that the method decodes: Arg with its empty lists and maps restored.
// Only Arg itself identifies a call, because the stored fingerprints of keyed calls cover only
// that.
func Argument(m *Message) []byte { return structure.Restore(m.Arg, m.Empties) }

// ReplyOf returns where the answer to m goes.
func ReplyOf(m *Message) actor.Reply[[]byte] { return m.reply }

// IsOneWay reports whether no sender waits in an ask for the answer to m. That includes all stored
// messages.
func IsOneWay(m *Message) bool { return m.reply == actor.Reply[[]byte]{} }

// NewNonce returns a value for Message.Nonce. It is never 0, which means that a message has none.
func NewNonce() uint64 { return rand.Uint64() | 1 }

// A Timer describes the timer that has sent a message. A transaction needs it, because other
// transactions may run on the entity, and cancel the timer, after its message has left the mailbox.
// The option KeepTimers needs it to know the time that is left.
type Timer struct {
	Name    string
	Due     time.Time
	Repeats bool
	Ended   bool // a method has cancelled or replaced it since it fired
}

// End records that the named timer was cancelled or replaced. t may be nil, or another timer.
func (t *Timer) End(name string) {
	if t != nil && t.Name == name {
		t.Ended = true
	}
}

// TimerOf returns the timer that [SetTimer] has attached to m, or nil.
func TimerOf(m *Message) *Timer { return m.timer }

// SetTimer attaches a timer to the message that it will send. The timer stays on this node.
func SetTimer(m *Message, t *Timer) { m.timer = t }

// A Probe asks the behavior of an idle actor to lend its entity to a transaction.
type Probe struct {
	// Loan is the answer, a txn.Loan. With that type, every application would compile what it
	// reaches.
	Loan any
}

// NewProbe returns a message that has only a probe.
func NewProbe() Message { return Message{probe: new(Probe)} }

// ProbeOf returns nil unless m is from [NewProbe].
func ProbeOf(m *Message) *Probe { return m.probe }
