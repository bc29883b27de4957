package wire

import (
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/troupe-go/troupe/internal/structure"
)

// A Value encodes one Go type without a message name, as stored data needs. It is safe for
// concurrent use.
type Value[T any] struct {
	codec  Codec
	plan   *plan
	schema string
	named  *named
}

// NewValue checks, as [NewProtocol] does, that the codec encodes all of T. A nil codec means
// [CBOR]. A codec with a method For(reflect.Type) Codec may name another one for T. name appears
// in errors and in the schema.
func NewValue[T any](name string, c Codec) (*Value[T], error) {
	if selector, ok := c.(interface{ For(reflect.Type) Codec }); ok {
		c = selector.For(reflect.TypeFor[T]())
	}
	if c == nil {
		c = CBOR
	}
	var zero T
	p, err := NewProtocol[T](Message(name, zero, With(c)))
	if err != nil {
		return nil, err
	}
	return &Value[T]{c, p.only.message, "value" + p.schema[len("tell"):], &p.only.named}, nil
}

// Append appends the encoding of *x to dst. An error wraps [ErrUnencodable].
func (v *Value[T]) Append(dst []byte, x *T) ([]byte, error) {
	if dst != nil {
		return v.append(dst, x)
	}
	// Encoding into a reused buffer makes the result one allocation, not one for each doubling.
	b := v.named.buffer()
	defer v.named.keep(b)
	out, err := v.append((*b)[:0], x)
	*b = out
	return append(dst, out...), err
}

func (v *Value[T]) append(dst []byte, x *T) ([]byte, error) {
	if out := v.plan.encode(dst, unsafe.Pointer(x)); out != nil {
		return out, nil
	}
	out, err := appendValue(v.codec, dst, *x)
	if err != nil {
		return dst, fmt.Errorf("%w: %v: %w", ErrUnencodable, reflect.TypeFor[T](), err)
	}
	return out, nil
}

// Decode returns the value in data, and whether data has fields that T lacks. An error wraps
// [ErrUndecodable].
func (v *Value[T]) Decode(data []byte) (x T, unknownFields bool, err error) {
	if v.plan.decode(data, unsafe.Pointer(&x)) {
		return x, false, nil
	}
	into := new(T)
	if err = decodeValue(v.codec, data, into); err != nil && !errors.Is(err, ErrUnknownFields) {
		return x, false, fmt.Errorf("%w: %v: %w", ErrUndecodable, reflect.TypeFor[T](), err)
	}
	return *into, err != nil, nil
}

// Schema describes the encoding, like [Protocol.Schema].
func (v *Value[T]) Schema() string { return v.schema }

// Fields returns the structure of the encoding. It is for Troupe's own packages.
func (v *Value[T]) Fields() *structure.Schema { return describe(v.codec, reflect.TypeFor[T]()) }

// Dropped names the fields that hold data and that Decode skips. Call it if Decode reports some.
func (v *Value[T]) Dropped(data []byte) []string {
	s := v.Fields()
	if _, builtIn := v.codec.(structural); !builtIn {
		return []string{s.Root.Name + ".?"}
	}
	retagged := s.Retag(data)
	if err := decodeCaught(v.codec, retagged, new(T)); err == nil || errors.Is(err, ErrUnknownFields) {
		data = retagged
	}
	return s.Unknown(data)
}

// checkFallback validates the types of an entry that its codec passes on to a built-in one.
func checkFallback(e Entry) error {
	selector, ok := e.codec.(interface{ For(reflect.Type) Codec })
	if !ok {
		return nil
	}
	message, reply := e.form.types()
	for _, t := range []reflect.Type{message, reply} {
		if t == nil {
			continue
		}
		if c, ok := selector.For(t).(structural); ok {
			ts := &types{codec: c.Name(), names: map[reflect.Type]string{}, sections: map[string]string{}}
			if _, err := ts.walk(c.rules()).message(t, t.String()); err != nil {
				return err
			}
		}
	}
	return nil
}
