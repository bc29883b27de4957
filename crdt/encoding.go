package crdt

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/wire"
)

// ErrMalformed means that data is damaged, has an unknown format version, or is of another type.
var ErrMalformed = lattice.ErrMalformed

// ErrUnencodable means that an element or value cannot be encoded, such as a time after the year 9999.
const ErrUnencodable = wire.ErrUnencodable

// formatVersion is the first byte of an encoding. The type's name and the state follow.
const formatVersion = 1

// Marshal returns the versioned encoding of v, without its delta. Replicas that have merged each
// other's values have equal encodings.
func Marshal[T Value[T]](v T) ([]byte, error) { return marshal(v) }

// Unmarshal decodes the result of Marshal. Invalid data yields [ErrMalformed].
func Unmarshal[T Value[T]](data []byte) (T, error) { return unmarshal[T](data) }

func marshal[T any](v T) ([]byte, error) {
	b, err := bind[T]()
	if err != nil {
		return nil, err
	}
	raw, err := b.Unwrap(v)
	if err != nil {
		return nil, err
	}
	return raw.State.Append(header(b.Type.Name)), nil
}

func unmarshal[T any](data []byte) (v T, err error) {
	b, err := bind[T]()
	if err != nil {
		return v, err
	}
	r := readHeader(data, b.Type.Name)
	s := r.State(b.Type)
	if err := r.End(); err != nil {
		return v, err
	}
	return b.Wrap(s), nil
}

// MarshalBinary returns the versioned encoding of d.
func (d Delta[T]) MarshalBinary() ([]byte, error) {
	b, err := bind[T]()
	if err != nil {
		return nil, err
	}
	return d.d.Append(header("Delta[" + b.Type.Name + "]")), nil
}

// UnmarshalBinary decodes the result of MarshalBinary. Invalid data yields [ErrMalformed].
func (d *Delta[T]) UnmarshalBinary(data []byte) error {
	b, err := bind[T]()
	if err != nil {
		return err
	}
	r := readHeader(data, "Delta["+b.Type.Name+"]")
	if decoded := r.Delta(b.Type); r.End() == nil {
		d.d = decoded
	}
	return r.Err
}

func header(name string) []byte { return fields.AppendBytes([]byte{formatVersion}, name) }

func readHeader(data []byte, name string) *lattice.Reader {
	r := lattice.NewReader(data)
	if v := r.Uint(); v != formatVersion {
		r.Require(false, fmt.Sprintf("format version %d, want %d", v, formatVersion))
	}
	if got := r.Bytes(); string(got) != name {
		r.Require(false, fmt.Sprintf("type %.100q, want %q", got, name))
	}
	return r
}
