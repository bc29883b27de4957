package envelope

import (
	"encoding/binary"
	"time"

	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Flags describe a message.
type Flags uint8

// The flags.
const (
	FlagAsk     Flags = 1 << iota // the sender waits for a reply
	FlagOnce                      // the message is never repeated, so it has no ID for deduplication
	FlagRepeat                    // an earlier owner may have handled it
	FlagEntity                    // it is an ask of an entity or a singleton
	FlagStarted                   // it is an ask that a handler has stashed or forwarded

	// These only say which optional fields follow.
	flagResume
	flagOrigin
	flagMetadata

	optionalFields = flagResume | flagOrigin | flagMetadata
)

// Has reports whether flag is set.
func (f Flags) Has(flag Flags) bool { return f&flag != 0 }

// A Request is what precedes a message. Its optional fields cost nothing unless they are set.
type Request struct {
	Token  uint64
	Flags  Flags
	Shard  int
	Epoch  protocol.Epoch
	Number uint64        // counts the original sender's messages for the shard; the same in each redelivery
	Left   time.Duration // until the asker gives up, or zero. Clocks differ, so no instant travels.

	// Resumes ends the owner's refusal of this sender's requests for the shard. The sender has seen
	// the return of all requests from the token ResumeFrom on.
	Resumes    bool
	ResumeFrom uint64

	Origin   *member.ID // the original sender, if another node sends the message on its behalf
	Metadata string     // of interceptors
}

// fixedSize is that of the flags, the shard, the epoch, the number, the time left and the ID's length.
const fixedSize = 1 + 4 + 2*8 + 8 + 8 + 4

// maxLeft is a time limit that is as good as none, and cannot overflow.
const maxLeft = 365 * 24 * time.Hour

var le = binary.LittleEndian

// Append appends the record up to the message, which must follow it. id is that of the entity.
func (r *Request) Append(dst []byte, id string) []byte {
	flags := r.Flags &^ optionalFields
	if r.Resumes {
		flags |= flagResume
	}
	if r.Origin != nil {
		flags |= flagOrigin
	}
	if r.Metadata != "" {
		flags |= flagMetadata
	}
	dst = append(call.AppendHeader(dst, KindRequest, r.Token), byte(flags))
	dst = le.AppendUint32(dst, uint32(int32(r.Shard)))
	dst = le.AppendUint64(le.AppendUint64(dst, r.Epoch.Term), r.Epoch.N)
	dst = le.AppendUint64(le.AppendUint64(dst, r.Number), uint64(r.Left))
	dst = append(le.AppendUint32(dst, uint32(len(id))), id...)
	if r.Resumes {
		dst = binary.AppendUvarint(dst, r.ResumeFrom)
	}
	if r.Origin != nil {
		dst = fields.AppendNode(dst, *r.Origin)
	}
	if r.Metadata != "" {
		dst = fields.AppendBytes(dst, r.Metadata)
	}
	return dst
}

// Parse decodes the token and the body of a record. The entity's ID and the message share the body's memory.
func (r *Request) Parse(token uint64, body []byte) (id, message []byte, err error) {
	if len(body) < fixedSize {
		return nil, nil, ErrEnvelope
	}
	flags := Flags(body[0])
	*r = Request{
		Token: token, Flags: flags &^ optionalFields, Shard: int(int32(le.Uint32(body[1:]))),
		Epoch:  protocol.Epoch{Term: le.Uint64(body[5:]), N: le.Uint64(body[13:])},
		Number: le.Uint64(body[21:]), Left: time.Duration(min(le.Uint64(body[29:]), uint64(maxLeft))),
	}
	length, rest := le.Uint32(body[37:]), body[fixedSize:]
	if uint64(length) > uint64(len(rest)) {
		return nil, nil, ErrEnvelope
	}
	id, message = rest[:length], rest[length:]
	if flags.Has(optionalFields) {
		message, err = r.parseOptional(flags, message)
	}
	return id, message, err
}

// RecipientOf returns the entity's ID in a whole record, or nil if that is no request.
func RecipientOf(record []byte) []byte {
	kind, _, body := call.Parse(record)
	if kind != KindRequest || len(body) < fixedSize {
		return nil
	}
	length, rest := le.Uint32(body[37:]), body[fixedSize:]
	return rest[:min(uint64(length), uint64(len(rest)))]
}

func (r *Request) parseOptional(flags Flags, data []byte) (rest []byte, err error) {
	in := fields.Reader{Data: data}
	if flags.Has(flagResume) {
		r.Resumes, r.ResumeFrom = true, in.Uint()
	}
	if flags.Has(flagOrigin) {
		r.Origin = new(in.Node())
	}
	if flags.Has(flagMetadata) {
		r.Metadata = string(in.Bytes())
		in.Require(len(r.Metadata) <= intercept.MaxMetadata, "too much metadata")
	}
	return in.Data, Malformed(in.Err)
}
