// Package fields reads and writes the fields of Troupe's binary formats.
package fields

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"math"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Reader takes fields off the front of Data. It keeps the first error, and from then on returns zero
// values, so a decoder checks Err once at its end.
type Reader struct {
	Data []byte
	Err  error

	Malformed error // what Err wraps; if nil, Err is io.ErrUnexpectedEOF
	Shortest  bool  // a varint must have its shortest encoding
}

// Require fails the reader unless ok, and reports whether it is still good.
func (r *Reader) Require(ok bool, problem string) bool {
	if !ok && r.Err == nil {
		r.Data, r.Err = nil, io.ErrUnexpectedEOF
		if r.Malformed != nil {
			r.Err = fmt.Errorf("%w: %s", r.Malformed, problem)
		}
	}
	return r.Err == nil
}

// Take reads n bytes. The result aliases Data.
func (r *Reader) Take(n int) (b []byte) {
	if r.Require(n <= len(r.Data), "truncated number") {
		b, r.Data = r.Data[:n], r.Data[n:]
	}
	return b
}

// Fixed reads a big-endian number of up to eight bytes.
func (r *Reader) Fixed(size int) uint64 {
	var b [8]byte
	copy(b[8-size:], r.Take(size))
	return binary.BigEndian.Uint64(b[:])
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.Data)
	if n <= 0 || r.Shortest && n > 1 && r.Data[n-1] == 0 {
		r.Require(false, "truncated or overlong number")
		return 0
	}
	r.Data = r.Data[n:]
	return v
}

// Bytes reads a length as a varint, and that many bytes. The result aliases Data.
func (r *Reader) Bytes() []byte { return r.Take(r.Count(1)) }

// Int reads a signed varint.
func (r *Reader) Int() int64 {
	u := r.Uint()
	return int64(u>>1) ^ -int64(u&1)
}

// Count reads the length of a list whose items take at least size bytes each.
func (r *Reader) Count(size int) int {
	n := r.Uint()
	if !r.Require(n <= uint64(len(r.Data)/size), "length exceeds the input") {
		return 0
	}
	return int(n)
}

// Bool reads a varint that is 0 or 1.
func (r *Reader) Bool() bool {
	n := r.Uint()
	return r.Require(n <= 1, "invalid boolean") && n == 1
}

// End returns the first error, or an error if data is left.
func (r *Reader) End() error {
	r.Require(len(r.Data) == 0, "trailing bytes")
	return r.Err
}

// ShortText reads what [AppendShortText] has written.
func (r *Reader) ShortText() string { return string(r.Take(int(r.Fixed(1)))) }

// Node reads what [AppendNode] has written.
func (r *Reader) Node() member.ID {
	return member.ID{Address: member.Address{Host: r.ShortText(), Port: int(r.Fixed(2))}, UID: int64(r.Fixed(8))}
}

// AppendBytes appends the length of s as a varint, and then s.
func AppendBytes[S string | []byte](dst []byte, s S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// AppendShortText appends a length in one byte, and then up to 255 bytes of s.
func AppendShortText(dst []byte, s string) []byte {
	s = s[:min(len(s), math.MaxUint8)]
	return append(append(dst, byte(len(s))), s...)
}

// AppendNode appends a node's host as a short text, its port in two bytes and its incarnation in eight.
func AppendNode(dst []byte, id member.ID) []byte {
	dst = binary.BigEndian.AppendUint16(AppendShortText(dst, id.Host), uint16(id.Port))
	return binary.BigEndian.AppendUint64(dst, uint64(id.UID))
}

// AppendBool appends 1 for true, and 0 for false.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Hash returns the 32-bit FNV-1a hash of a name. Ports, lanes and stored pages are numbered by it.
func Hash(name string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(name))
	return h.Sum32()
}
