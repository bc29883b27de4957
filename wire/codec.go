package wire

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
)

// A Codec turns values into bytes and back. A user's own needs no more than these methods;
// wiretest.Codec checks one. All must be safe for concurrent use. A panic of a codec becomes a
// [*PanicError] of the current message.
//
// [CBOR] and [JSON] never see the Reply of a request. A user's own codec gets the request as it is:
// it leaves the Reply out.
type Codec interface {
	// Name identifies the codec in errors and schemas.
	Name() string
	// Append appends the encoding of v to dst.
	Append(dst []byte, v any) ([]byte, error)
	// Decode decodes all of data into a pointer to a zero value, and must not retain data. If data
	// has unknown fields, it fills the known ones and returns an error wrapping [ErrUnknownFields].
	Decode(data []byte, into any) error
}

// ErrUnknownFields is what [Codec.Decode] returns when it has filled what it
// knows of a message from a newer version.
const ErrUnknownFields = actor.Error("wire: unknown fields skipped")

// A PanicError is a panic of a codec, or of a method that a codec called.
type PanicError struct {
	Value any    // what it panicked with
	Stack []byte // of the goroutine, as debug.Stack gives it
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// appendValue is c.Append; on an error or a panic it gives dst back.
func appendValue(c Codec, dst []byte, v any) (out []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &PanicError{r, debug.Stack()}
		}
		if err != nil {
			out = dst
		}
	}()
	out, err = c.Append(dst, v)
	if err == nil && len(out) < len(dst) {
		return dst, fmt.Errorf("codec %s cut the buffer that it was to append to", c.Name())
	}
	return out, codecwait.Mark(err)
}

// decodeValue is c.Decode that also finds the fields whose tags have changed.
func decodeValue(c Codec, data []byte, into any) error {
	err := decodeCaught(c, data, into)
	if _, builtIn := c.(structural); !builtIn || !errors.Is(err, ErrUnknownFields) {
		return err
	}
	target := reflect.ValueOf(into).Elem()
	retagged := describe(c, target.Type()).Retag(data)
	if bytes.Equal(retagged, data) {
		return err
	}
	second := reflect.New(target.Type())
	if again := decodeCaught(c, retagged, second.Interface()); again == nil || errors.Is(again, ErrUnknownFields) {
		target.Set(second.Elem())
		return again
	}
	return err // a field of another type only has a similar name
}

// decodeCaught is c.Decode, a panic being an error.
func decodeCaught(c Codec, data []byte, into any) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &PanicError{r, debug.Stack()}
		}
	}()
	return codecwait.Mark(c.Decode(data, into))
}
