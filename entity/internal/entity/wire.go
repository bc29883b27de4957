package entity

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/wire"
)

// Protocol encodes the messages that are stored.
var Protocol = wire.MustProtocol[Message](wire.Request("call", Message{}))

// LinkProtocol encodes the messages that travel between nodes. It adds a short form to [Protocol].
var LinkProtocol = wire.MustProtocol[Message](wire.Request("call", Message{}, wire.With(plainCalls{wire.CBOR})))

// DeliveryTo returns what stores messages and reminders for a type that is known only by its name.
func DeliveryTo(typ string) deliver.Type[Message] {
	return deliver.Type[Message]{Name: typ, Protocol: Protocol}
}

// plainCalls is the shortform.Form of a message that has only a method, an argument and a nonce, as
// most calls do. It is a zero byte, with which no CBOR map starts, the nonce, the method's length
// in one byte, the method, and the argument.
type plainCalls struct{ wire.Codec }

// plainHeader is the length of the zero byte, the nonce and the method's length.
const plainHeader = 1 + 8 + 1

// isPlain reports whether the short form loses nothing. It must look at each exported field.
func (m *Message) isPlain() bool {
	hasExtras := len(m.Key)+len(m.Callers)+len(m.Caller)+len(m.Empties)+len(m.Socket) > 0 || m.Sent != 0 || m.KeyTTL != 0
	hasFlags := m.Timer || m.HTTP || m.SenderWaits || m.Refusable
	return !hasExtras && !hasFlags && len(m.Method) <= math.MaxUint8 && len(m.Arg) > 0
}

// AppendShort returns nil for a message that needs the long form.
func (plainCalls) AppendShort(dst []byte, m Message) []byte {
	if !m.isPlain() {
		return nil
	}
	dst = binary.LittleEndian.AppendUint64(append(dst, 0), m.Nonce)
	dst = append(append(dst, byte(len(m.Method))), m.Method...)
	return append(dst, m.Arg...)
}

// DecodeShort reports false for data in the long form. It copies the argument, because the link
// reuses its buffer.
func (plainCalls) DecodeShort(data []byte) (m Message, ok bool) {
	if len(data) < plainHeader || data[0] != 0 {
		return m, false
	}
	end := plainHeader + int(data[plainHeader-1])
	if end > len(data) {
		return m, false
	}
	m.Nonce, m.Method, m.Arg = binary.LittleEndian.Uint64(data[1:]), string(data[plainHeader:end]), bytes.Clone(data[end:])
	return m, true
}
