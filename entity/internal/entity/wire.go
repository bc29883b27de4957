package entity

import (
	"bytes"
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/wire"
)

// Protocol encodes the messages that are stored.
var Protocol = wire.MustProtocol[Message](wire.Request("call", Message{}))

// LinkProtocol encodes the messages that travel between nodes. It adds a short form to [Protocol].
var LinkProtocol = wire.MustProtocol[Message](wire.Request("call", Message{}, wire.With(PlainCalls)))

// DeliveryTo returns what stores messages and reminders for a type that is known only by its name.
func DeliveryTo(typ string) deliver.Type[Message] {
	return deliver.Type[Message]{Name: typ, Protocol: Protocol}
}

// plainCalls is the shortform.Form of a message that has only a method, an argument and a nonce, as
// most calls do. It is a zero byte, with which no CBOR map starts, the nonce, the method's length
// in one byte, the method, and the argument.
type plainCalls struct{ wire.Codec }

// PlainCalls is also the shardhook.PlainDecoder of [LinkProtocol].
var PlainCalls = &plainCalls{wire.CBOR}

// plainHeader is the length of the zero byte, the nonce and the method's length.
const plainHeader = 1 + 8 + 1

// IsPlain reports whether the short form loses nothing. It must look at each exported field.
func IsPlain(m *Message) bool {
	hasExtras := len(m.Key)+len(m.Callers)+len(m.Caller)+len(m.Empties)+len(m.Socket) > 0 || m.Sent != 0 || m.KeyTTL != 0
	hasFlags := m.Timer || m.HTTP || m.SenderWaits || m.Refusable
	return !hasExtras && !hasFlags && len(m.Method) <= math.MaxUint8 && len(m.Arg) > 0
}

// AppendShort returns nil for a message that needs the long form.
func (*plainCalls) AppendShort(dst []byte, m Message) []byte {
	if !IsPlain(&m) {
		return nil
	}
	return append(appendPlainHeader(dst, m.Nonce, m.Method), m.Arg...)
}

func appendPlainHeader(dst []byte, nonce uint64, method string) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, 0), nonce)
	return append(append(dst, byte(len(method))), method...)
}

// linkName is how [LinkProtocol] begins each message.
const linkName = "\x04call"

// BeginPlain appends what [LinkProtocol] puts before the argument of a plain call. After the argument,
// [CompletePlain] must follow.
func BeginPlain(dst []byte, method string) []byte {
	return appendPlainHeader(append(dst, linkName...), 0, method)
}

// PlainOffset returns the number of bytes that [BeginPlain] appends.
func PlainOffset(method string) int { return len(linkName) + plainHeader + len(method) }

// CompletePlain makes a payload the encoding of m. It reports false if m is not plain, or no longer has
// the method and the argument that are in the payload.
func CompletePlain(payload []byte, m *Message) bool {
	offset := PlainOffset(m.Method)
	if !IsPlain(m) || len(payload) != offset+len(m.Arg) {
		return false
	}
	binary.LittleEndian.PutUint64(payload[len(linkName)+1:], m.Nonce)
	return &payload[offset] == &m.Arg[0] && string(payload[len(linkName)+plainHeader:offset]) == m.Method
}

// A PendingCall is the ask that [LinkProtocol] would return for a call of this node.
type PendingCall struct{ actorhook.Promise[[]byte] }

// results decodes replies. Its type can be encoded, so there is no error.
var results, _ = wire.NewValue[[]byte]("result", nil)

// Resolve implements [wire.Pending].
func (p *PendingCall) Resolve(payload []byte) {
	result, _, err := results.Decode(payload)
	if err != nil {
		p.Reject(actorhook.Fated(err, actor.Handled))
		return
	}
	p.Promise.Resolve(result)
}

// Replier implements [wire.Pending].
func (*PendingCall) Replier() wire.Replier { return nil }

// maxJoined is the size up to which a method's name and its argument share their memory. Code that
// keeps the name then keeps no large argument.
const maxJoined = 512

// IsShort reports false for data in the long form.
func (*plainCalls) IsShort(data []byte) bool {
	return len(data) >= plainHeader && data[0] == 0 && plainHeader+int(data[plainHeader-1]) <= len(data)
}

// DecodeShort copies the argument, because the link reuses its buffer.
func (*plainCalls) DecodeShort(data []byte, reply actor.Reply[[]byte]) (m Message) {
	m.setPlain(bytes.Clone(data), reply)
	return m
}

// IsPlain is IsShort for a whole payload.
func (p *plainCalls) IsPlain(payload []byte) bool {
	return len(payload) > len(linkName) && string(payload[:len(linkName)]) == linkName && p.IsShort(payload[len(linkName):])
}

// DecodePlain is DecodeShort for a whole payload, which it keeps and which must not change any more.
func (*plainCalls) DecodePlain(payload []byte, reply actor.Reply[[]byte]) (m Message) {
	m.setPlain(payload[len(linkName):], reply)
	return m
}

func (m *Message) setPlain(data []byte, reply actor.Reply[[]byte]) {
	m.Method, m.Arg = splitCall(data[plainHeader:], int(data[plainHeader-1]))
	m.Nonce, m.reply = binary.LittleEndian.Uint64(data[1:]), reply
}

// splitCall splits data behind the method's name.
func splitCall(data []byte, nameLength int) (method string, arg []byte) {
	if len(data) > maxJoined {
		return string(data[:nameLength]), data[nameLength:]
	}
	return unsafe.String(unsafe.SliceData(data), nameLength), data[nameLength:]
}
