// Package strictjson decodes JSON from outside clients. It refuses input of which encoding/json would
// silently drop or change a part.
package strictjson

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode is json.Unmarshal that also refuses invalid Unicode, unknown and repeated fields, null for
// a type that has no nil, an array of the wrong length, and base64 for a list that encoding/json writes as
// an array. It ignores a byte order mark.
func Decode(data []byte, into any) error { return decode(data, into, false) }

// DecodeInput is Decode for an argument or a signal. As the gateway does, it also refuses base64 that
// would bypass an element's own decoder or its method Enum. A stored value may need that form.
func DecodeInput(data []byte, into any) error { return decode(data, into, true) }

func decode(data []byte, into any, isInput bool) error {
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if at := InvalidText(data); at >= 0 && data[at] == '\\' {
		return fmt.Errorf("half a surrogate pair at byte %d", at)
	} else if at >= 0 {
		return fmt.Errorf("invalid UTF-8 at byte %d", at)
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	d.UseNumber()
	if err := d.Decode(into); err != nil {
		return explain(err)
	} else if end := d.InputOffset(); len(bytes.TrimLeft(data[end:], " \t\r\n")) > 0 {
		return fmt.Errorf("more data follows the value, which ends at byte %d", end)
	}
	d = json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err := check(tokens{d, isInput}, reflect.TypeOf(into).Elem()); err != nil {
		return fmt.Errorf("%w, before byte %d", err, d.InputOffset())
	}
	return nil
}

// InvalidText returns the offset of the first invalid UTF-8 or escaped unpaired surrogate, or -1.
func InvalidText(data []byte) int {
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		switch first := escaped(data[i:]); {
		case r == utf8.RuneError && size == 1:
			return i
		case utf16.IsSurrogate(first):
			if size = 2 * len(`\uD800`); utf16.DecodeRune(first, escaped(data[i+size/2:])) == utf8.RuneError {
				return i
			}
		case bytes.HasPrefix(data[i:], []byte(`\\`)):
			size = 2
		}
		i += size
	}
	return -1
}

// escaped returns the code of a leading \uXXXX, or 0.
func escaped(data []byte) rune {
	if len(data) < 6 || data[0] != '\\' || data[1] != 'u' {
		return 0
	}
	code, _ := strconv.ParseUint(string(data[2:6]), 16, 16) // package json reports a bad one
	return rune(code)
}

func explain(err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%w at byte %d", err, syntax.Offset)
	} else if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the JSON is incomplete")
	}
	return fmt.Errorf("%.300s", strings.TrimPrefix(err.Error(), "json: "))
}

var anyType = reflect.TypeFor[any]()

// tokens are those of a value that is being checked.
type tokens struct {
	*json.Decoder
	isInput bool // see DecodeInput
}

// check reads one value, which encoding/json has accepted for t.
func check(d tokens, t reflect.Type) error {
	token, err := d.Token()
	if err != nil {
		return err
	}
	for token != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if implements[json.Unmarshaler](t) {
		t = anyType
	}
	if text, isText := token.(string); isText && t.Kind() == reflect.Slice && !implements[encoding.TextUnmarshaler](t) {
		return checkBase64(text, t, d.isInput)
	}
	switch kind := t.Kind(); {
	case token == json.Delim('{'):
		return checkObject(d, t)
	case token == json.Delim('['):
		return checkArray(d, t)
	case token == nil && kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map && kind != reflect.Interface:
		return fmt.Errorf("null is not a value of type %v", t)
	}
	return nil
}

func checkArray(d tokens, t reflect.Type) error {
	element, n := anyType, 0
	if t.Kind() == reflect.Slice || t.Kind() == reflect.Array {
		element = t.Elem()
	}
	for ; d.More(); n++ {
		if err := check(d, element); err != nil {
			return err
		}
	}
	if t.Kind() == reflect.Array && n != t.Len() {
		return fmt.Errorf("an array of type %v has %d elements", t, n)
	}
	_, err := d.Token()
	return err
}

func checkObject(d tokens, t reflect.Type) error {
	for seen := map[string]bool{}; d.More(); {
		token, err := d.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string)
		name, value := member(t, key)
		if seen[name] {
			return fmt.Errorf("the field %.80q is repeated", key)
		}
		seen[name] = true
		if err := check(d, value); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// member returns the declared name and the type of an object's member. As in encoding/json, an exact
// match is preferred to one that ignores case.
func member(t reflect.Type, key string) (name string, value reflect.Type) {
	if t.Kind() == reflect.Map {
		return key, t.Elem()
	} else if t.Kind() != reflect.Struct {
		return key, anyType
	}
	for _, f := range reflect.VisibleFields(t) {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch declared := cmp.Or(tag, f.Name); {
		case !f.IsExported() || f.Tag.Get("json") == "-":
		case declared == key:
			return key, f.Type
		case value == nil && strings.EqualFold(declared, key):
			name, value = declared, f.Type
		}
	}
	return cmp.Or(name, key), cmp.Or(value, anyType)
}
