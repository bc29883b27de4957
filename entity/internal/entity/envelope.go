package entity

import (
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/wire"
)

// A WatchRequest asks for a view's result once the entity's sequence number differs from After. The
// answer is a [Change]. An empty answer means that the watcher must ask again.
type WatchRequest struct {
	After int64  `cbor:"1,keyasint"`
	Arg   []byte `cbor:"2,keyasint,omitempty"`
}

// A Change is a view's result, or its encoded error, at a sequence number of the entity.
type Change struct {
	Seq     int64  `cbor:"1,keyasint"`
	Deleted int64  `cbor:"2,keyasint,omitempty"` // the sequence number of the last deletion
	Value   []byte `cbor:"3,keyasint,omitempty"`
	Error   []byte `cbor:"4,keyasint,omitempty"`
}

// IsDeletion reports whether the entity's deletion is what has given it this sequence number.
func (c Change) IsDeletion() bool { return c.Seq > 0 && c.Seq == c.Deleted }

// The codecs of the envelopes. They are always CBOR, whatever the codec of the type.
var (
	Requests      = MustValue[Request]()
	Results       = MustValue[Result]()
	WatchRequests = MustValue[WatchRequest]()
	Changes       = MustValue[Change]()
	LiveRequests  = MustValue[live.Request]()
	LiveAnswers   = MustValue[live.Answer]()
	Repairs       = MustValue[console.Repair]()
)

// MustValue returns the codec of an envelope. It panics if T cannot be encoded.
func MustValue[T any]() *wire.Value[T] {
	v, err := wire.NewValue[T]("envelope", nil)
	if err != nil {
		panic(err)
	}
	return v
}

// Encode encodes an envelope, which cannot fail.
func Encode[T any](v *wire.Value[T], envelope T) []byte {
	data, _ := v.Append(nil, &envelope) // it has only numbers, bytes and validated text
	return data
}
