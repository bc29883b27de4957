// Package shortform lets one of Troupe's own requests travel in a form that is written by hand, while
// its reply and its schema remain those of the default codec.
package shortform

// A Form encodes requests of type Q. Package wire recognizes one that is given to it as a codec.
type Form[Q any] interface {
	// AppendShort appends q without its Reply, or returns nil if q needs the general encoding.
	AppendShort(dst []byte, q Q) []byte
	// DecodeShort reports false if data has the general encoding, or is malformed. The result owns its memory.
	DecodeShort(data []byte) (q Q, ok bool)
}
