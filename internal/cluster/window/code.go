package window

import (
	"encoding/binary"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Confirmation is what an owner tells a sender about one shard.
type Confirmation struct {
	Shard int32
	Done  []Range // handled, in order
	// Again is the number from which on the tenure of that epoch misses messages; 0 if it
	// misses none.
	Again uint64
	Epoch Epoch // zero with Again
}

// An Heir is what an owner hands on about one sender when its tenure ends.
type Heir struct {
	Sender  member.ID
	Upto    uint64 // what the sender keeps was seen up to here
	Carried uint64 // and so many of it were not handled, and come with the carry
}

// A Question is what a sender asks of an owner that says nothing: what became of
// the messages that it keeps, from First to Last.
type Question struct{ First, Last uint64 }

// ErrMalformed: the bytes are not what this version writes.
const ErrMalformed = constError("shard window: not understood")

// Integers are uvarints; a range is its distance from the one before, and its length.

// AppendConfirmations writes what goes to one sender.
func AppendConfirmations(dst []byte, all []Confirmation) []byte {
	for _, c := range all {
		dst = binary.AppendVarint(dst, int64(c.Shard))
		dst = binary.AppendUvarint(dst, c.Again)
		if c.Again > 0 {
			dst = binary.AppendUvarint(dst, c.Epoch.Term)
			dst = binary.AppendUvarint(dst, c.Epoch.N)
		}
		dst = binary.AppendUvarint(dst, uint64(len(c.Done)))
		end := uint64(0)
		for _, r := range c.Done {
			dst = binary.AppendUvarint(dst, r.Lo-end)
			dst = binary.AppendUvarint(dst, r.Hi-r.Lo)
			end = r.Hi
		}
	}
	return dst
}

// DecodeConfirmations is the inverse of AppendConfirmations. It keeps no part of data.
func DecodeConfirmations(data []byte) (all []Confirmation, err error) {
	r := fields.Reader{Data: data}
	const least = 5 // bytes of a confirmation of one message
	ranges := make([]Range, 0, len(data)/least+1)
	all = make([]Confirmation, 0, len(data)/least+1)
	for len(r.Data) > 0 {
		shard := r.Int()
		r.Require(shard == int64(int32(shard)), "shard out of range")
		c := Confirmation{Shard: int32(shard), Again: r.Uint()}
		if c.Again > 0 {
			c.Epoch = Epoch{Term: r.Uint(), N: r.Uint()}
		}
		end, first := uint64(0), len(ranges)
		for range r.Count(1) {
			lo := end + r.Uint()
			hi := lo + r.Uint()
			if !r.Require(end < lo && lo <= hi, "ranges overlap or overflow") {
				break
			}
			ranges = append(ranges, Range{lo, hi})
			end = hi
		}
		if len(ranges) > first {
			c.Done = ranges[first:len(ranges):len(ranges)]
		}
		all = append(all, c)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("confirmations: %w", ErrMalformed)
	}
	return all, nil
}

// AppendHeirs writes what goes to the next owner.
func AppendHeirs(dst []byte, all []Heir) []byte {
	for _, h := range all {
		dst = fields.AppendBytes(dst, h.Sender.Host)
		dst = binary.AppendUvarint(dst, uint64(uint16(h.Sender.Port)))
		dst = binary.BigEndian.AppendUint64(dst, uint64(h.Sender.UID))
		dst = binary.AppendUvarint(dst, h.Upto)
		dst = binary.AppendUvarint(dst, h.Carried)
	}
	return dst
}

// DecodeHeirs is the inverse of AppendHeirs. It keeps no part of data.
func DecodeHeirs(data []byte) (all []Heir, err error) {
	r := fields.Reader{Data: data}
	for len(r.Data) > 0 {
		var h Heir
		h.Sender.Host = string(r.Bytes())
		port := r.Uint()
		r.Require(port < 1<<16, "port out of range")
		h.Sender.Port = int(port)
		h.Sender.UID = int64(r.Fixed(8))
		h.Upto, h.Carried = r.Uint(), r.Uint()
		all = append(all, h)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("what a previous owner knew: %w", ErrMalformed)
	}
	return all, nil
}

// AppendQuestion writes a question.
func AppendQuestion(dst []byte, q Question) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, q.First), q.Last)
}

// DecodeQuestion is the inverse of AppendQuestion.
func DecodeQuestion(data []byte) (Question, error) {
	r := fields.Reader{Data: data}
	q := Question{First: r.Uint(), Last: r.Uint()}
	if r.Err != nil || len(r.Data) > 0 || q.First == 0 || q.Last < q.First {
		return Question{}, fmt.Errorf("question: %w", ErrMalformed)
	}
	return q, nil
}

// AppendNumbers encodes a list of message numbers.
func AppendNumbers(dst []byte, numbers []uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// DecodeNumbers is the inverse of AppendNumbers, for at most limit numbers.
func DecodeNumbers(data []byte, limit int) (numbers []uint64, err error) {
	for r := (fields.Reader{Data: data}); len(r.Data) > 0; {
		if numbers = append(numbers, r.Uint()); r.Err != nil || len(numbers) > limit {
			return nil, fmt.Errorf("message numbers: %w", ErrMalformed)
		}
	}
	return numbers, nil
}
