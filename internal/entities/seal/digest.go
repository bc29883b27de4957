package seal

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

const maxDepth = 1000

var errTooDeep = errors.New("the value is nested too deeply to be compared")

// Digest decodes a value and returns its hash. That ignores the order of fields and map entries, and fields
// that are unset, so a version of the type with more fields gives the same. Digests are stored.
func Digest(t erased.Type, c *erased.Codec, data []byte) ([]byte, error) {
	value := t.New()
	if _, err := c.Decode(data, value); err != nil {
		return nil, err
	}
	return DigestOf(value)
}

// DigestOf is [Digest] for a pointer to the decoded value.
func DigestOf(value any) ([]byte, error) {
	var w walker
	sum := sha256.Sum256(w.text(reflect.ValueOf(value).Elem()))
	return sum[:], w.err
}

// Same reports whether two encodings have the same digest.
func Same(t erased.Type, c *erased.Codec, a, b []byte) (bool, error) {
	first, err := Digest(t, c, a)
	if err != nil {
		return false, err
	}
	second, err := Digest(t, c, b)
	return err == nil && bytes.Equal(first, second), err
}

type walker struct {
	depth int
	err   error
	// withKept makes the fields that a wire.Unknown has kept count as if their struct declared them.
	withKept bool
}

// text returns the canonical form of a value, which is empty if that is unset.
func (w *walker) text(v reflect.Value) (out []byte) {
	w.depth++
	defer func() { w.depth-- }()
	if w.depth > maxDepth {
		w.err = errTooDeep
	}
	if w.err != nil || v.IsZero() {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		return framed(nil, w.text(v.Elem()))
	case reflect.Interface:
		return framed([]byte(v.Elem().Type().String()), w.text(v.Elem()))
	case reflect.Struct:
		return w.fields(v)
	case reflect.Map:
		var entries [][]byte
		for key, value := range v.Seq2() {
			entries = append(entries, framed(framed(nil, w.text(key)), w.text(value)))
		}
		return sorted(entries)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			return v.Bytes()
		}
		for i := range v.Len() {
			out = framed(out, w.text(v.Index(i)))
		}
		return out
	default:
		return scalar(v)
	}
}

// scalar does not call a String method, which may hide the value.
func scalar(v reflect.Value) []byte {
	switch {
	case v.CanInt():
		return fmt.Append(nil, v.Int())
	case v.CanUint():
		return fmt.Append(nil, v.Uint())
	case v.CanFloat():
		return fmt.Append(nil, v.Float())
	case v.CanComplex():
		return fmt.Append(nil, v.Complex())
	case v.Kind() == reflect.String:
		return []byte(v.String())
	}
	return []byte("true")
}

func (w *walker) fields(v reflect.Value) []byte {
	if v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface() { // its location depends on the node
		t := v.Interface().(time.Time)
		_, offset := t.Zone()
		return fmt.Append(nil, t.Unix(), t.Nanosecond(), offset)
	}
	_, protobuf := reflect.PointerTo(v.Type()).MethodByName("ProtoReflect") // its unexported fields are caches
	var entries [][]byte
	taken := map[string]bool{}
	for field, value := range v.Fields() {
		if protobuf && !field.IsExported() || structure.IsHolder(field) {
			continue
		}
		if w.withKept && field.Type == reflect.TypeFor[wire.Unknown]() {
			entries = append(entries, w.keptEntries(value.Field(0).String())...)
		}
		key := keyOf(field)
		for taken[key] {
			key += "'"
		}
		taken[key] = true
		text := w.text(value)
		if len(text) > 0 {
			entries = append(entries, framed([]byte(key), text))
		}
	}
	return sorted(entries)
}

// keptEntries takes the CBOR map of a wire.Unknown. The Go types of its fields are unknown, so the result is that of a
// struct which declares them only for numbers, strings, booleans, and lists and structs of those.
func (w *walker) keptEntries(held string) [][]byte {
	var fields map[string]any
	_ = wire.CBOR.Decode([]byte(held), &fields) // a digest without them matches nothing
	return w.entriesOf(reflect.ValueOf(fields))
}

func (w *walker) entriesOf(fields reflect.Value) (entries [][]byte) {
	for key, value := range fields.Seq2() {
		if text := w.untyped(value.Interface()); len(text) > 0 {
			entries = append(entries, framed([]byte(strings.ToLower(separators.Replace(fmt.Sprint(key)))), text))
		}
	}
	return entries
}

// untyped is text for a decoded CBOR value, whose depth the decoder has limited.
func (w *walker) untyped(value any) (out []byte) {
	if list, isList := value.([]any); isList {
		for _, element := range list {
			out = framed(out, w.untyped(element))
		}
		return out
	}
	v := reflect.ValueOf(value)
	if v.Kind() == reflect.Map {
		return sorted(w.entriesOf(v))
	}
	if v.IsValid() {
		out = w.text(v)
	}
	return out
}

var separators = strings.NewReplacer("_", "", "-", "")

// keyOf returns the key under which the built-in codecs store a field, in one spelling. A rename that keeps
// that key therefore keeps the digest.
func keyOf(field reflect.StructField) string {
	tag := func(codec string) string {
		name, _, _ := strings.Cut(field.Tag.Get(codec), ",")
		return separators.Replace(name)
	}
	return strings.ToLower(cmp.Or(tag("cbor"), tag("json"), separators.Replace(field.Name)))
}

func framed(dst, text []byte) []byte { return append(fmt.Appendf(dst, "(%d)", len(text)), text...) }

func sorted(entries [][]byte) []byte {
	slices.SortFunc(entries, bytes.Compare)
	return slices.Concat(entries...)
}
