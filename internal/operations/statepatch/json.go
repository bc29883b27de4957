// Package statepatch applies an operator's edit to a state. The operator sees the state as JSON,
// which may not express all of it, so the parts that the edit leaves alone keep their stored values.
package statepatch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// ErrConflict refuses a patch because a field that it changes no longer has the value that was read.
const ErrConflict = actor.Error("entity: a field has changed since it was read")

// A Change is one value that differs between two states. From and To are JSON, or "(none)".
type Change struct {
	Path string `json:"path"`
	From string `json:"from"`
	To   string `json:"to"`
}

type object = map[string]json.RawMessage

// objectOf returns nil for any other kind of value.
func objectOf(text []byte) (o object) {
	_ = json.Unmarshal(text, &o)
	return o
}

func keysOf(a, b object) []string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return sorting.Keys(all)
}

// equal ignores spacing, escapes and the order of keys. It does not round numbers.
func equal(a, b []byte) bool {
	var values [2]any
	for i, text := range [][]byte{a, b} {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&values[i]); err != nil {
			return bytes.Equal(a, b)
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}

// Difference lists the values that differ between two documents. Either may be nil.
func Difference(path string, before, after []byte) (changes []Change) {
	old, next := objectOf(before), objectOf(after)
	if equal(before, after) {
		return nil
	} else if old == nil || next == nil {
		return []Change{{path, cmp.Or(string(before), "(none)"), cmp.Or(string(after), "(none)")}}
	}
	for _, key := range keysOf(old, next) {
		changes = append(changes, Difference(path+"."+key, old[key], next[key])...)
	}
	return changes
}

// merge makes the changes from base to edited in current. An array counts as one value, and nil
// stands for a missing one.
func merge(path string, current, base, edited []byte) ([]byte, error) {
	into, old, next := objectOf(current), objectOf(base), objectOf(edited)
	switch {
	case equal(base, edited):
		return current, nil
	case equal(base, current):
		return edited, nil
	case into == nil || old == nil || next == nil:
		return nil, fmt.Errorf("%w: %.200s", ErrConflict, path)
	}
	for _, key := range keysOf(old, next) {
		value, err := merge(path+"."+key, into[key], old[key], next[key])
		if err != nil {
			return nil, err
		}
		into[key] = value
		if value == nil {
			delete(into, key)
		}
	}
	return Marshal(into)
}

// Overlay applies a JSON merge patch (RFC 7386) to a document.
func Overlay(document, patch []byte) []byte {
	into, changes := object{}, objectOf(patch)
	if changes == nil {
		return patch
	}
	maps.Copy(into, objectOf(document))
	for key, value := range changes {
		into[key] = Overlay(into[key], value)
		if string(value) == "null" {
			delete(into, key)
		}
	}
	text, _ := Marshal(into) // all values have been parsed
	return text
}

// MissingRemoval returns the path of a value that a merge patch removes although the document lacks
// it, or "". [Overlay] ignores such a removal, which would hide a misspelt name.
func MissingRemoval(path string, document, patch []byte) string {
	if document == nil && string(patch) == "null" {
		return path
	}
	fields, changes := objectOf(document), objectOf(patch)
	for _, key := range sorting.Keys(changes) {
		if missing := MissingRemoval(path+"."+key, fields[key], changes[key]); missing != "" {
			return missing
		}
	}
	return ""
}

// Marshal is json.Marshal that leaves "<", ">" and "&" as they are. A panic in an application's
// MarshalJSON becomes an error.
func Marshal(v any) (_ []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("encode as JSON: panic: %v", p)
		}
	}()
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSpace(b.Bytes()), nil
}
