package entity

import (
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A request is the argument of a task or a method, and where its result goes.
type request work.Request[TaskID]

// An encodedResult is a [Result] of any type.
type encodedResult work.Result[TaskID]

// A watchRequest is answered with a change unless the entity's sequence number is After. Then it
// waits, and an empty reply means to ask again.
type watchRequest struct {
	After int64  `cbor:"1,keyasint"`
	Arg   []byte `cbor:"2,keyasint,omitempty"`
}

// A change is a view's result at a sequence number.
type change struct {
	Seq     int64  `cbor:"1,keyasint"`
	Deleted int64  `cbor:"2,keyasint,omitempty"` // the sequence number of the last deletion
	Value   []byte `cbor:"3,keyasint,omitempty"`
	Error   []byte `cbor:"4,keyasint,omitempty"`
}

func (c change) deleted() bool { return c.Seq > 0 && c.Seq == c.Deleted }

var (
	requests       = mustValue[request]()
	encodedResults = mustValue[encodedResult]()
	watchRequests  = mustValue[watchRequest]()
	liveRequests   = mustValue[live.Request]()
	liveAnswers    = mustValue[live.Answer]()
	changes        = mustValue[change]()
)

func mustValue[T any]() *wire.Value[T] {
	v, err := wire.NewValue[T]("envelope", nil)
	if err != nil {
		panic(err)
	}
	return v
}

func encode[T any](v *wire.Value[T], envelope T) []byte {
	data, _ := v.Append(nil, &envelope) // it has only numbers, bytes and validated text
	return data
}
