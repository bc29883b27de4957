package wire

import (
	"errors"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// skippedPaths returns the implementation of structure.Schema.Skipped. It decodes the data, because only a built-in
// codec's error reveals the bytes behind a codec that encrypts.
func skippedPaths(c Codec, t reflect.Type) func(data []byte, withHeld bool) ([]string, error) {
	return func(data []byte, withHeld bool) (paths []string, _ error) {
		into := reflect.New(t)
		err := decodeCaught(c.Decode, data, into.Interface())
		switch unknown, isNamed := errors.AsType[*unknownFieldsError](err); {
		case isNamed:
			paths = unknown.schema.UnknownPaths(unknown.data, false)
		case errors.Is(err, ErrUnknownFields):
			paths = []string{structure.AnyPath}
		case err != nil:
			return nil, err
		}
		if !withHeld || !structure.CanHold(t) {
			return paths, nil
		}
		plain, err := appendValue(CBOR, nil, into.Elem().Interface())
		return append(paths, describe(CBOR, t).UnknownPaths(plain, true)...), err
	}
}
