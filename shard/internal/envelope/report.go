package envelope

import (
	"encoding/binary"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/call"
)

// An Outcome is what has become of a request at its owner.
type Outcome uint8

// The outcomes.
const (
	Handled    Outcome = iota // or given up, or passed on; the sender must not send it again
	Open                      // it is queued or running
	NotHandled                // it was returned, or has not arrived; this owner will never handle it
	Doubtful                  // it must be sent again, although it may have been handled
)

// A Report is all that an owner knows of one sender's requests. It stands in for the records that
// settle them, if one of the two nodes leaves before those have arrived.
type Report struct {
	Owner, Sender member.ID
	IsFinal       bool // the owner is leaving, and takes no more requests

	Last      map[int]uint64     // by shard, the token of the last request that has arrived
	Unhandled map[uint64]Outcome // by token, the arrived requests whose outcome is not Handled
}

// OutcomeOf returns what has become of a request. The requests of a shard arrive in the order of their tokens.
func (r *Report) OutcomeOf(shard int, token uint64) Outcome {
	if outcome, isListed := r.Unhandled[token]; isListed {
		return outcome
	}
	if token > r.Last[shard] {
		return NotHandled
	}
	return Handled
}

// Record encodes r as a whole record.
func (r *Report) Record() []byte {
	dst := call.AppendHeader(nil, KindReport, 0)
	dst = fields.AppendBool(fields.AppendNode(fields.AppendNode(dst, r.Owner), r.Sender), r.IsFinal)
	dst = binary.AppendUvarint(dst, uint64(len(r.Last)))
	for _, shard := range sorting.Keys(r.Last) {
		dst = binary.AppendUvarint(binary.AppendVarint(dst, int64(shard)), r.Last[shard])
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.Unhandled)))
	var previous uint64
	for _, token := range sorting.Keys(r.Unhandled) {
		dst = append(binary.AppendUvarint(dst, token-previous), byte(r.Unhandled[token]))
		previous = token
	}
	return dst
}

// ParseReport decodes the body of such a record.
func ParseReport(body []byte) (*Report, error) {
	in := fields.Reader{Data: body}
	r := &Report{Owner: in.Node(), Sender: in.Node(), IsFinal: in.Bool(), Last: map[int]uint64{}, Unhandled: map[uint64]Outcome{}}
	for range in.Count(2) {
		shard := int(in.Int())
		r.Last[shard] = in.Uint()
	}
	var token uint64
	for range in.Count(2) {
		token += in.Uint()
		outcome := Outcome(in.Fixed(1))
		in.Require(outcome <= Doubtful, "unknown outcome")
		r.Unhandled[token] = outcome
	}
	return r, Malformed(in.End())
}
