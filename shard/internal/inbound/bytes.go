package inbound

import (
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/wire"
)

// BytesReply makes q itself the reply of a message that is answered with bytes, so that it needs no
// second record. It replaces Replier and Track. The result is zero for a tell.
func (q *Request) BytesReply() actor.Reply[[]byte] {
	if !q.flags.Has(envelope.FlagAsk) {
		return actor.Reply[[]byte]{}
	}
	ask := q.ask.Tracker
	q.Track(ask)
	return actorhook.PromiseFrom(&q.end, ask.Ask).Reply()
}

// A bytesResponder answers a request as a protocol with the codec [wire.CBOR] would.
type bytesResponder Request

// These begin a string of bytes, and stand for a nil slice.
const (
	cborBytes = 0x40
	cborNull  = 0xf6
)

func (r *bytesResponder) Respond(result []byte) error {
	var space [call.MaxHead]byte
	head := append(space[:0], cborNull)
	if result != nil {
		head = fields.AppendHead(space[:0], cborBytes, uint64(len(result)))
	}
	return (*Request)(r).answer(call.Value, head, result)
}

func (r *bytesResponder) Fail(err error) error { return (*Request)(r).Answer(err) }

func (r *bytesResponder) Reject(err error) { _ = (*Request)(r).Fail(err) } // that never fails

// Replier lets package wire recognize an ask that is forwarded.
func (r *bytesResponder) Replier() wire.Replier { return (*Request)(r) }
