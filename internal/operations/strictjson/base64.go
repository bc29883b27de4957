package strictjson

import (
	"encoding"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// checkBase64 takes a string that encoding/json has decoded into a slice of type t. It does that for all elements of the
// kind uint8, and calls none of their methods.
func checkBase64(text string, t reflect.Type, isInput bool) error {
	element := t.Elem()
	isWrittenAsArray := implements[json.Marshaler](element) || implements[encoding.TextMarshaler](element)
	decodesItself := implements[json.Unmarshaler](element) || implements[encoding.TextUnmarshaler](element)
	if isWrittenAsArray || isInput && (decodesItself || hasUnlistedValue(text, element)) {
		return fmt.Errorf("a value of type %v is an array, not a string", t)
	}
	return nil
}

// hasUnlistedValue reports whether base64 has a byte that an element's method Enum does not list, if it has that method.
func hasUnlistedValue(text string, element reflect.Type) bool {
	enum := reflect.New(element).MethodByName("Enum")
	if !enum.IsValid() || enum.Type() != reflect.FuncOf(nil, []reflect.Type{reflect.SliceOf(element)}, false) {
		return false
	}
	listed := enum.Call(nil)[0].Bytes()
	values, _ := base64.StdEncoding.DecodeString(text) // encoding/json has accepted it
	return slices.ContainsFunc(values, func(b byte) bool { return !slices.Contains(listed, b) })
}
