package custody

import (
	"encoding/binary"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A status is a custodian's statement about one custody. It is the token of a record of KindStatus.
type status uint64

const (
	willing status = iota + 1 // it takes custodies, and may be receiving this one
	holding
	refused // it has never acted on this one, and never will
	done
)

// A custody is named after the node that has made it, because a node leaves only once. All records but a
// Claim have that name after their token.

func record(kind call.Kind, token uint64, name member.ID) []byte {
	return fields.AppendNode(call.AppendHeader(nil, kind, token), name)
}

// appendItem encodes the rest of a record of KindEntrusted, up to the payload. Its token is the item's.
func appendItem(dst []byte, h *message.Holding, item *message.Item) []byte {
	dst = fields.AppendNode(fields.AppendNode(dst, h.Sender), h.Owner)
	request := envelope.Request{Shard: h.Shard}
	item.Describe(&request)
	request.Flags &^= envelope.FlagAsk // no reply can reach the caller any more
	if request.Origin == nil {
		request.Origin = &h.Sender
	}
	return request.Append(append(dst, item.Failures), item.ID)
}

// parseItem decodes that into a holding with one item.
func parseItem(token uint64, in *fields.Reader) (message.Holding, error) {
	h := message.Holding{Sender: in.Node(), Owner: in.Node()}
	failures := uint8(in.Fixed(1))
	kind, _, body := call.Parse(in.Data)
	if !in.Require(kind == envelope.KindRequest, "no request") {
		return h, envelope.Malformed(in.Err)
	}
	var request envelope.Request
	id, payload, err := request.Parse(0, body)
	if err != nil {
		return h, err
	}
	h.Shard = request.Shard
	h.Items = []message.Item{{Token: token, Message: message.Message{
		ID: string(id), Payload: append([]byte{}, payload...), Size: len(id) + len(payload), Tag: message.NewTag(observe.Metadata(request.Metadata)),
		History: message.History{Origin: request.Origin, Number: request.Number, Flags: request.Flags, Failures: failures},
	}}}
	return h, nil
}

func appendLine(dst []byte, line []member.ID) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(line)))
	for _, node := range line {
		dst = fields.AppendNode(dst, node)
	}
	return dst
}

func parseLine(in *fields.Reader) (line []member.ID, err error) {
	for range in.Count(1 + 2 + 8) {
		line = append(line, in.Node())
	}
	return line, envelope.Malformed(in.End())
}

// ParseClaim decodes the body of a record of KindClaim, whose token is the highest of the sender's
// that the custodian holds.
func ParseClaim(body []byte) (sender member.ID, err error) {
	in := fields.Reader{Data: body}
	sender = in.Node()
	return sender, envelope.Malformed(in.End())
}
