package custody

import (
	"encoding/binary"
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A custody is named after the node that has made it, because a node leaves only once. All records but a
// Claim have that name after their token.

func record(kind call.Kind, token uint64, name member.ID) []byte {
	return fields.AppendNode(call.AppendHeader(nil, kind, token), name)
}

// status returns the record of KindStatus with the custody's state on this node.
func (c *custody) status() []byte {
	head := record(envelope.KindStatus, uint64(c.state), c.name)
	if c.state.isFinal() {
		return appendTerms(head, c.terms)
	}
	return head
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
	if request.Origin == nil {
		return h, envelope.ErrEnvelope
	}
	h.Shard = request.Shard
	h.Items = []message.Item{{Token: token, Message: message.Message{
		ID: string(id), Payload: append([]byte{}, payload...), Size: len(id) + len(payload), Tag: message.NewTag(observe.Metadata(request.Metadata)),
		History: message.History{Origin: request.Origin, Number: request.Number, Flags: request.Flags, Failures: failures},
	}}}
	return h, nil
}

func appendNodes(dst []byte, nodes []member.ID) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(nodes)))
	for _, node := range nodes {
		dst = fields.AppendNode(dst, node)
	}
	return dst
}

func readNodes(in *fields.Reader) (nodes []member.ID) {
	for range in.Count(1 + 2 + 8) {
		nodes = append(nodes, in.Node())
	}
	return nodes
}

// appendTerms encodes the rest of a Seal, or of a Status with a final state.
func appendTerms(dst []byte, t terms) []byte {
	dst = appendNodes(appendNodes(appendNodes(dst, t.line), t.replaces), t.formerLine)
	return binary.AppendVarint(dst, int64(t.sendsFor))
}

func parseTerms(in *fields.Reader) (terms, error) {
	t := terms{line: readNodes(in), replaces: readNodes(in), formerLine: readNodes(in), sendsFor: time.Duration(in.Int())}
	return t, envelope.Malformed(in.End())
}

// appendKeys encodes the optional rest of an acting custodian's Status. A key has its origin and
// shard only if they differ from those of the previous one.
func appendKeys(dst []byte, keys []key) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(keys)))
	for i, k := range keys {
		differs := i == 0 || k.origin != keys[i-1].origin || k.shard != keys[i-1].shard
		dst = fields.AppendBool(dst, differs)
		if differs {
			dst = binary.AppendVarint(fields.AppendNode(dst, k.origin), int64(k.shard))
		}
		dst = binary.AppendUvarint(dst, k.number)
	}
	return dst
}

func parseKeys(in *fields.Reader) (map[key]bool, error) {
	keys := map[key]bool{}
	var k key
	for range in.Count(2) {
		if differs := in.Bool(); differs {
			k.origin, k.shard = in.Node(), int(in.Int())
		}
		k.number = in.Uint()
		keys[k] = true
	}
	return keys, envelope.Malformed(in.End())
}

// claimRecord returns a record of KindClaim. upto is the highest of the sender's tokens that the custodian
// holds, or zero if the sender only introduces that custodian.
func claimRecord(sender, custodian member.ID, upto uint64) []byte {
	return fields.AppendNode(record(envelope.KindClaim, upto, sender), custodian)
}

// ParseClaim decodes the body of such a record.
func ParseClaim(body []byte) (sender, custodian member.ID, err error) {
	in := fields.Reader{Data: body}
	sender, custodian = in.Node(), in.Node()
	return sender, custodian, envelope.Malformed(in.End())
}
