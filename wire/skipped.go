package wire

import (
	"errors"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// skippedValues returns the implementation of structure.Schema.Skipped. It decodes the data, because only a built-in
// codec's error reveals the bytes behind a codec that encrypts.
func skippedValues(c Codec, t reflect.Type) func(data []byte, withHeld bool) ([]structure.SkippedValue, error) {
	return func(data []byte, withHeld bool) (values []structure.SkippedValue, _ error) {
		into := reflect.New(t)
		err := decodeCaught(c.Decode, data, into.Interface())
		switch unknown, isNamed := errors.AsType[*unknownFieldsError](err); {
		case isNamed:
			values = unknown.schema.UnknownValues(unknown.data, false)
		case errors.Is(err, ErrUnknownFields):
			values = []structure.SkippedValue{{Key: structure.Key{Path: structure.AnyPath}}}
		case err != nil:
			return nil, err
		}
		if !withHeld || !structure.CanHold(t) {
			return values, nil
		}
		plain, err := appendValue(CBOR, nil, into.Elem().Interface())
		return append(values, describe(CBOR, t).UnknownValues(plain, true)...), err
	}
}
