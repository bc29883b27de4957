// Package wire (low-level) names and encodes the messages that nodes exchange.
//
// A [Protocol] lists the messages of one kind of actor. Each has a wire name that is independent of
// its Go type, and a [Codec], by default [CBOR]. An unlisted message is refused at Tell.
// Applications need [MustProtocol], [Message] and [Request]; [Pending], [Replier] and the encoding
// methods of Protocol are extension API.
//
// A type that cannot be encoded completely is refused when the protocol is created, with the path
// to the field: a Ref, func, chan, interface, unexported field or recursive type, or fields that a
// promoted marshaler would omit. An unknown name or a codec's panic fails only that message.
// Unknown fields are skipped and counted. Encoding is deterministic, and decoded values share no
// memory with the input.
//
// All functions and methods are safe for concurrent use.
package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Errors that a peer may see too.
const (
	// ErrNotNamed refuses a message whose type has no wire name in the
	// protocol, so it cannot leave the node. See [NotNamedError].
	ErrNotNamed = actor.Error("wire: message has no wire name")
	// ErrUnknownName refuses a message whose name is not in the protocol,
	// usually one from a newer version: count it and go on.
	ErrUnknownName = actor.Error("wire: unknown message name")
	// ErrUnencodable refuses a value that its codec could not encode.
	ErrUnencodable = actor.Error("wire: message cannot be encoded")
	// ErrUndecodable refuses bytes that are not what their name promises.
	ErrUndecodable = actor.Error("wire: message cannot be decoded")
	// ErrNotAsked means that the sender asked, but this node declares the message as one-way.
	ErrNotAsked = actor.Error("wire: message takes no reply here")
)

// A NotNamedError says which message cannot leave the node; errors.Is finds
// [ErrNotNamed] in it.
type NotNamedError struct {
	Type string // the Go type of the message
	Of   string // the Go type whose protocol does not list it
}

func (e *NotNamedError) Error() string {
	return fmt.Sprintf("%v: %s is not in the protocol of %s: list it with wire.Message or wire.Request, or keep it on the node",
		ErrNotNamed, e.Type, e.Of)
}

func (e *NotNamedError) Unwrap() error { return ErrNotNamed }

// Protocol is the set of messages of one kind of actor that may travel.
type Protocol[M any] struct {
	core  protocol
	forms []messageForm[M] // by named.index
}

// A protocol is the part of a [Protocol] that does not depend on the message type.
type protocol struct {
	of            reflect.Type // M
	only          *named       // the one there can be, if M is a concrete type
	byType        map[reflect.Type]*named
	byName        map[string]*named
	schema        string
	unknownNames  atomic.Uint64
	unknownFields atomic.Uint64
}

// named is an entry that was found good.
type named struct {
	Entry
	index      int    // among the protocol's entries
	header     []byte // uvarint length of the name, and the name
	message    *plan  // nil: the codec does it
	reply      *plan  // likewise
	unencoded  atomic.Uint64
	undecoded  atomic.Uint64
	buffers    sync.Pool      // of *[]byte, for replies
	fieldsSeen *atomic.Uint64 // the protocol's count of messages with unknown fields
}

// NewProtocol checks the entries and reports all that is wrong with them
// together: each name and each type is listed once, each type is an M and can
// travel whole with its codec.
func NewProtocol[M any](entries ...Entry) (*Protocol[M], error) {
	p := &Protocol[M]{forms: make([]messageForm[M], len(entries))}
	if err := p.core.init(reflect.TypeFor[M](), entries); err != nil {
		return nil, err
	}
	for i, e := range entries {
		p.forms[i] = formFor[M](e.form)
	}
	return p, nil
}

func (p *protocol) init(of reflect.Type, entries []Entry) error {
	p.of, p.byType, p.byName = of, make(map[reflect.Type]*named, len(entries)), make(map[string]*named, len(entries))
	var problems []error
	for _, e := range entries {
		if err := p.add(e); err != nil {
			problems = append(problems, fmt.Errorf("message %q: %w", e.name, err))
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("wire: protocol of %v: %w", of, errors.Join(problems...))
	}
	schema, err := schemaOf(sorting.Collect(slices.Values(entries), func(a, b Entry) int { return cmp.Compare(a.name, b.name) }))
	if err != nil {
		return fmt.Errorf("wire: protocol of %v: %w", of, err)
	}
	p.schema = schema
	return nil
}

func (p *protocol) add(e Entry) error {
	if e.err != nil {
		return e.err
	}
	if err := checkName(e.name); err != nil {
		return err
	}
	if _, taken := p.byName[e.name]; taken {
		return errors.New("the name is listed twice")
	}
	if other, taken := p.byType[e.typ]; taken {
		return fmt.Errorf("%v is listed already, as %q", e.typ, other.name)
	}
	if e.typ != p.of && (p.of.Kind() != reflect.Interface || !e.typ.Implements(p.of)) {
		return fmt.Errorf("%v is not a %v", e.typ, p.of)
	}
	if e.answers != nil && e.answers != p.of {
		return fmt.Errorf("WithReply of %v gives a %v, not a %v", e.typ, e.answers, p.of)
	}
	message, reply := e.form.types()
	n := &named{
		Entry:      e,
		index:      len(p.byName),
		header:     append(binary.AppendUvarint(nil, uint64(len(e.name))), e.name...),
		message:    planOf(e.codec, message),
		reply:      planOf(e.codec, reply),
		fieldsSeen: &p.unknownFields,
	}
	p.byName[e.name], p.byType[e.typ] = n, n
	if e.typ == p.of {
		p.only = n
	}
	return nil
}

// MustProtocol is [NewProtocol] for package variables; it panics on an error.
func MustProtocol[M any](entries ...Entry) *Protocol[M] {
	p, err := NewProtocol[M](entries...)
	if err != nil {
		panic(err)
	}
	return p
}

// maxName bounds a wire name, in bytes.
const maxName = 128

func checkName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("a name has 1 to %d bytes, not %d", maxName, len(name))
	}
	for _, r := range name {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '.', r == '-', r == '_', r == '/':
		default:
			return fmt.Errorf("a name is made of letters, digits and .-_/ and not of %q", r)
		}
	}
	return nil
}

// Check reports whether m may travel, without encoding it: nil, or a [*NotNamedError].
func (p *Protocol[M]) Check(m M) error {
	_, err := p.core.entry(reflect.TypeOf(m))
	return err
}

func (p *protocol) entry(t reflect.Type) (*named, error) {
	if p.only != nil {
		return p.only, nil
	}
	if n, ok := p.byType[t]; ok {
		return n, nil
	}
	return nil, &NotNamedError{Type: fmt.Sprint(t), Of: fmt.Sprint(p.of)}
}

// Append appends the name and payload of m to dst. pending is the open ask in m, or nil. On error
// it returns dst unchanged with a [*NotNamedError] or an error wrapping [ErrUnencodable].
func (p *Protocol[M]) Append(dst []byte, m M) (out []byte, pending Pending, err error) {
	n, err := p.core.entry(reflect.TypeOf(m))
	if err != nil {
		return dst, nil, err
	}
	out, err = p.forms[n.index].append(n, dst, m)
	if err != nil {
		return dst, nil, err
	}
	return out, p.forms[n.index].pending(n, m), nil
}

// appendBy has the codec encode what it is to see of a message.
func (n *named) appendBy(dst []byte, visible any) ([]byte, error) {
	out, err := appendValue(n.codec, append(dst, n.header...), visible)
	if err != nil {
		n.unencoded.Add(1)
		return dst, fmt.Errorf("%w: %s by %s: %w", ErrUnencodable, n.name, n.codec.Name(), err)
	}
	return out, nil
}

// Decode is the inverse of [Protocol.Append]. The result owns its memory: data
// may be used again. If the message is a request and r is not nil, the answer
// goes to r.
//
// An error wraps [ErrUnknownName], [ErrUndecodable] or [ErrNotAsked] and
// concerns this message alone. The caller fails r with it, so that an asker
// learns of it at once.
func (p *Protocol[M]) Decode(data []byte, r Replier) (M, error) {
	var none M
	n, payload, err := p.core.listedIn(data)
	if err != nil {
		return none, err
	}
	m, err := p.forms[n.index].decode(n, payload, r)
	if err != nil {
		n.undecoded.Add(1)
		return none, err
	}
	return m, nil
}

// listedIn gives the entry that data begins with the name of, and what is behind it.
func (p *protocol) listedIn(data []byte) (n *named, payload []byte, err error) {
	if only := p.only; only != nil && bytes.HasPrefix(data, only.header) {
		return only, data[len(only.header):], nil // a comparison in place of a search
	}
	name, payload, err := cutName(data)
	if err != nil {
		return nil, nil, err
	}
	n, ok := p.byName[string(name)]
	if !ok {
		p.unknownNames.Add(1)
		return nil, nil, fmt.Errorf("%w: %q is not in the protocol of %v of this version", ErrUnknownName, name, p.of)
	}
	return n, payload, nil
}

// Declares reports whether the protocol has a message of that wire name.
func (p *Protocol[M]) Declares(name string) bool { return p.core.byName[name] != nil }

// MessageName returns the wire name of an encoded message, or "" if it has none.
func MessageName(data []byte) string {
	name, _, _ := cutName(data)
	return string(name)
}

func cutName(data []byte) (name, payload []byte, err error) {
	size, n := binary.Uvarint(data)
	if n <= 0 || size == 0 || size > maxName || size > uint64(len(data)-n) {
		return nil, nil, fmt.Errorf("%w: the name is cut off or longer than %d bytes", ErrUndecodable, maxName)
	}
	end := n + int(size)
	return data[n:end], data[end:], nil
}

// decodeInto decodes a payload (a message's or a reply's) into a pointer.
func (n *named) decodeInto(payload []byte, into any) error {
	err := decodeCaught(n.codec.Decode, payload, into)
	if errors.Is(err, ErrUnknownFields) {
		n.fieldsSeen.Add(1)
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %s by %s: %w", ErrUndecodable, n.name, n.codec.Name(), err)
	}
	return nil
}

// Roundtrip encodes and decodes m and keeps its reply, so that a test fails on a local message that
// could not travel. The buffer is overwritten after decoding, which exposes a codec that keeps a
// part of its input. A message without a name gives a [*NotNamedError].
func (p *Protocol[M]) Roundtrip(m M) (M, error) { return p.RoundtripChecked(m, nil) }

// RoundtripChecked is [Protocol.Roundtrip] for a whole exchange: the reply or error that answers m
// is encoded and decoded too. It calls checkSize with the encoded size of the message and of its
// reply; an error refuses the message or fails the ask. With a nil checkSize it is Roundtrip.
func (p *Protocol[M]) RoundtripChecked(m M, checkSize func(bytes int) error) (M, error) {
	var none M
	n, err := p.core.entry(reflect.TypeOf(m))
	if err != nil {
		return none, err
	}
	data, err := p.forms[n.index].append(n, nil, m)
	if err == nil && checkSize != nil {
		err = checkSize(len(data))
	}
	if err != nil {
		return none, err
	}
	back, err := p.Decode(data, nil)
	overwrite(data)
	if err != nil {
		return none, err
	}
	return p.forms[n.index].keepReply(m, back, roundtrip{n, checkSize}), nil
}

// Schema describes all names, codecs, fields and types of the protocol, sorted,
// as text for a golden file: package wiretest compares it. A line that changes
// or goes is a change which peers of the recorded version do not understand.
func (p *Protocol[M]) Schema() string { return p.core.schema }

// Counts holds a protocol's encoding and decoding problems since it was created.
type Counts struct {
	UnknownNames  uint64            // messages refused for their name
	UnknownFields uint64            // messages and replies taken without some of their fields
	Unencodable   map[string]uint64 // messages that failed to encode, by wire name; names without one are left out
	Undecodable   map[string]uint64 // messages that failed to decode, by wire name; names without one are left out
}

// Counts reads the counters; they are not read at one instant.
func (p *Protocol[M]) Counts() Counts { return p.core.counts() }

func (p *protocol) counts() Counts {
	c := Counts{
		UnknownNames:  p.unknownNames.Load(),
		UnknownFields: p.unknownFields.Load(),
		Unencodable:   map[string]uint64{},
		Undecodable:   map[string]uint64{},
	}
	for name, n := range p.byName {
		if v := n.unencoded.Load(); v > 0 {
			c.Unencodable[name] = v
		}
		if v := n.undecoded.Load(); v > 0 {
			c.Undecodable[name] = v
		}
	}
	return c
}
