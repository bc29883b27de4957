package entity

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/troupe-go/troupe/wire"
)

// linkProtocol encodes the messages that travel between nodes. Stored ones keep the form of protocol.
var linkProtocol = wire.MustProtocol[Message](wire.Request("call", Message{}, wire.With(plainCalls{wire.CBOR})))

// plainCalls is the shortform.Form of a message that has only a method, an argument and a nonce, as most
// calls do. It is a zero byte, with which no CBOR map starts, the nonce, the method's length in one byte,
// the method, and the argument.
type plainCalls struct{ wire.Codec }

const plainHeader = 1 + 8 + 1

func (m *Message) isPlain() bool {
	hasExtras := len(m.Key)+len(m.Callers)+len(m.Caller)+len(m.Empties)+len(m.Socket) > 0 || m.Sent != 0 || m.KeyTTL != 0
	hasFlags := m.Timer || m.HTTP || m.SenderWaits || m.Refusable
	return !hasExtras && !hasFlags && len(m.Method) <= math.MaxUint8 && len(m.Arg) > 0
}

func (plainCalls) AppendShort(dst []byte, m Message) []byte {
	if !m.isPlain() {
		return nil
	}
	dst = binary.LittleEndian.AppendUint64(append(dst, 0), m.Nonce)
	dst = append(append(dst, byte(len(m.Method))), m.Method...)
	return append(dst, m.Arg...)
}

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
