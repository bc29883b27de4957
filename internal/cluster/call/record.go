// Package call has what all asks between nodes share, whether they go to an entity, a singleton or
// a served actor: the records that answer a request, the limits on replies, and the reports of a
// request's stage.
//
// The asking node gives each request a token, which it never reuses. Every record starts with its
// kind and a token, and travels in a channel, so none is lost or repeated.
package call

import (
	"encoding/binary"

	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/wire"
)

// A Kind says what a record is.
type Kind uint8

// The kinds that all components use. The origin of an error is part of the kind and not of the
// error, so a handler that returns the error of another ask cannot pass that statement on.
const (
	Value      Kind = iota + 1 // the recipient's result
	Error                      // the recipient's own error
	Unanswered                 // the error of a node that has given the request up
	Stage                      // an askstate.Stage that the request has reached
	Cancel                     // to the recipient's node: the caller no longer waits

	// FirstOwn is the lowest kind that a component may define for itself.
	FirstOwn Kind = 16
)

// HeaderSize is the size of a record's kind and token.
const HeaderSize = 1 + 8

// AppendHeader appends the start of a record.
func AppendHeader(dst []byte, kind Kind, token uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, byte(kind)), token)
}

// Parse splits a record. The kind is zero if the record is too short.
func Parse(record []byte) (kind Kind, token uint64, body []byte) {
	if len(record) < HeaderSize {
		return 0, 0, nil
	}
	return Kind(record[0]), binary.LittleEndian.Uint64(record[1:]), record[HeaderSize:]
}

// Put sends a record about one request. The token is its stream, so a large reply delays no other.
func Put(to *channel.Channel, kind Kind, token uint64, body []byte) {
	var header [HeaderSize]byte
	to.Put(token, AppendHeader(header[:0], kind, token), body)
}

// IsReply reports whether a record of this kind ends an ask.
func (k Kind) IsReply() bool { return Value <= k && k <= Unanswered }

// Resolve ends an ask with the body of a reply.
func Resolve(ask wire.Pending, kind Kind, body []byte) {
	switch kind {
	case Value:
		ask.Resolve(body)
	case Error:
		ask.Fail(wire.DecodeError(body))
	default:
		ask.Reject(wire.DecodeError(body))
	}
}
