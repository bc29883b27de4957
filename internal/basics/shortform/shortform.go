// Package shortform lets one of Troupe's own requests travel in a form that is written by hand, while
// its reply and its schema remain those of the default codec.
package shortform

// A Form encodes the messages of a protocol whose only request has a Reply. Package wire
// recognizes one that is given to it as a codec.
type Form[M, Reply any] interface {
	// AppendShort appends m without its Reply, or returns nil if m needs the general encoding.
	AppendShort(dst []byte, m M) []byte
	// IsShort reports false if data has the general encoding, or is malformed.
	IsShort(data []byte) bool
	// DecodeShort takes data for which IsShort is true. The result has the reply, and owns its memory.
	DecodeShort(data []byte, reply Reply) M
}
