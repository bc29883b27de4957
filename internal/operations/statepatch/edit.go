package statepatch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Codec converts between the states of one type, which are pointers, and their records.
type Codec interface {
	NewState() any
	RecordOf(state any) (driver.Record, error)
	StateOf(driver.Record) (any, error)
}

// An Edit is a new state as JSON. With a Base it is a patch: only the values in which the two differ
// are checked and changed.
type Edit struct {
	Base  []byte `cbor:"1,keyasint,omitempty"`
	State []byte `cbor:"2,keyasint"`
}

func refusal(format string, args ...any) error {
	return fmt.Errorf("%w%.0w", fmt.Errorf(format, args...), store.ErrBadArgument)
}

// Apply returns the record of the edited state. It does not change current, which is nil if the
// entity does not exist or is unreadable.
func (e Edit) Apply(c Codec, current any) (_ driver.Record, err error) {
	var shown []byte
	if current != nil {
		current, err = asStored(c, current)
		shown, _ = Marshal(current) // a state that cannot be shown is replaced as a whole
	}
	text := e.State
	if err == nil && e.Base != nil {
		text, err = merge("state", shown, e.Base, e.State)
	}
	if err != nil {
		return driver.Record{}, err
	}
	edited, err := decode(c, text)
	if err == nil {
		err = keepUnedited(c, edited, current, shown)
	}
	if err != nil {
		return driver.Record{}, err
	}
	return c.RecordOf(edited)
}

// asStored returns a copy of a state, as a recovery would read it.
func asStored(c Codec, state any) (any, error) {
	record, err := c.RecordOf(state)
	if err != nil {
		return nil, err
	}
	return c.StateOf(record)
}

func decode(c Codec, text []byte) (any, error) {
	var compact bytes.Buffer // an editor's indentation must not reach a json.RawMessage
	state := c.NewState()
	if err := cmp.Or(json.Compact(&compact, text), strictjson.Decode(compact.Bytes(), state)); err != nil {
		return nil, refusal("the state: %w", err)
	}
	return asStored(c, state)
}

func keepUnedited(c Codec, edited, current any, shown []byte) error {
	if shown == nil {
		return refuseHidden("state", reflect.TypeOf(edited))
	}
	seen, err := decode(c, shown)
	if err != nil {
		return fmt.Errorf("the stored state cannot be read back from its own JSON: %w", err)
	}
	return versions{reflect.ValueOf(edited), reflect.ValueOf(seen), reflect.ValueOf(current)}.part(reflect.Value.Elem).keep("state")
}

// versions has one part of a state three times: after the edit, as the operator saw it, and as stored.
type versions struct{ edited, seen, stored reflect.Value }

func (v versions) part(of func(reflect.Value) reflect.Value) versions {
	return versions{of(v.edited), of(v.seen), of(v.stored)}
}

func same(a, b reflect.Value) bool { return reflect.DeepEqual(a.Interface(), b.Interface()) }

// keep gives the unedited parts their stored values, or names a part that would lose data.
func (v versions) keep(path string) error {
	raw, isRaw := reflect.TypeAssert[json.RawMessage](v.edited)
	switch {
	case same(v.seen, v.stored): // JSON has expressed all of it
	case same(v.edited, v.seen), isRaw && equal(raw, v.seen.Bytes()):
		v.edited.Set(v.stored)
	case isRaw:
	case sameExceptEmpties(v.seen, v.stored):
		return v.keepEmpties(path)
	default:
		return v.keepParts(path)
	}
	return nil
}

// keepParts is keep for an edited value that JSON has not fully expressed.
func (v versions) keepParts(path string) error {
	switch kind := v.edited.Kind(); {
	case kind == reflect.Struct:
		return v.keepFields(path)
	case v.edited.IsZero() && !v.seen.IsZero(): // the operator has removed all of it
	case kind == reflect.Pointer && !v.seen.IsNil() && !v.stored.IsNil():
		return v.part(reflect.Value.Elem).keep(path)
	case kind == reflect.Interface:
		return wouldLose(path)
	case kind == reflect.Map:
		return v.keepEntries(path)
	case kind == reflect.Slice || kind == reflect.Array:
		return v.keepElements(path)
	}
	return nil
}

func wouldLose(path string) error {
	return refusal("JSON cannot express all of %.200s, so a part would be lost; leave it as it is, or use a method or a backup", path)
}

func (v versions) keepFields(path string) (err error) {
	opaque := v.edited.CanSet() // an embedded struct of an unexported type has only its fields stored
	for f := range v.edited.Type().Fields() {
		field := v.part(func(s reflect.Value) reflect.Value { return s.FieldByIndex(f.Index) })
		if f.IsExported() {
			opaque, err = false, cmp.Or(err, field.keep(path+"."+f.Name))
		} else if f.Anonymous && f.Type.Kind() == reflect.Struct {
			opaque, err = false, cmp.Or(err, field.keepFields(path))
		}
	}
	if opaque {
		return wouldLose(path)
	}
	return err
}

func (v versions) keepEntries(path string) (err error) {
	for _, key := range v.stored.MapKeys() {
		entry := v.part(func(m reflect.Value) reflect.Value { return m.MapIndex(key) })
		if !entry.seen.IsValid() {
			return wouldLose(path)
		} else if !entry.edited.IsValid() { // it may have been renamed
			err = cmp.Or(err, refuseHidden(path, v.stored.Type()))
			continue
		}
		settable := reflect.New(entry.edited.Type()).Elem()
		settable.Set(entry.edited)
		inEntry := versions{settable, entry.seen, entry.stored}.keep(fmt.Sprint(path, ".", key))
		err = cmp.Or(inEntry, err) // keepEmpties ignores the other refusals, so they must not hide this one
		v.edited.SetMapIndex(key, settable)
	}
	return err
}

// keepElements pairs elements by position. That is safe only if no element has moved, so it accepts
// an edit of one element, or an addition at the end. It also accepts that elements are only removed.
func (v versions) keepElements(path string) error {
	if remaining, ok := v.remainingElements(); ok {
		v.edited.Set(remaining)
		return nil
	}
	if v.seen.Len() != v.stored.Len() || v.edited.Len() < v.seen.Len() {
		return wouldLose(path)
	}
	edits, err := min(v.edited.Len()-v.seen.Len(), 1), refuseHidden(path, v.stored.Type())
	for i := range v.seen.Len() {
		element := v.part(func(list reflect.Value) reflect.Value { return list.Index(i) })
		if !same(element.edited, element.seen) {
			edits++
		}
		err = cmp.Or(err, element.keep(fmt.Sprintf("%s[%d]", path, i)))
	}
	if edits > 1 {
		return wouldLose(path)
	}
	return err
}

// remainingElements returns the stored elements that an edit has not removed. It reports false if
// the edit does anything else, or if it leaves open which of two similar elements remains.
func (v versions) remainingElements() (_ reflect.Value, ok bool) {
	if v.seen.Len() != v.stored.Len() || v.edited.Len() >= v.seen.Len() {
		return reflect.Value{}, false
	}
	remaining := reflect.MakeSlice(v.stored.Type(), 0, v.edited.Len())
	for i := range v.seen.Len() {
		next := remaining.Len()
		if next < v.edited.Len() && same(v.edited.Index(next), v.seen.Index(i)) {
			remaining = reflect.Append(remaining, v.stored.Index(i))
		} else if next > 0 && same(v.edited.Index(next-1), v.seen.Index(i)) {
			return remaining, false
		}
	}
	return remaining, remaining.Len() == v.edited.Len()
}

func refuseHidden(path string, t reflect.Type) error {
	if field := hiddenField(t, map[reflect.Type]bool{}); field != "" {
		return refusal(`in %.200s, the stored field %s has the tag json:"-", so it would be cleared; use a method or a backup`, path, field)
	}
	return nil
}

// hiddenField names a field that its tags store and keep out of JSON, or returns "". The kept
// fields of wire.Unknown do not count, because a new value is meant to have none.
func hiddenField(t reflect.Type, seen map[reflect.Type]bool) (name string) {
	if seen[t] {
		return ""
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hiddenField(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			stored := (f.IsExported() || f.Anonymous) && cmp.Or(f.Tag.Get("cbor"), f.Tag.Get("json")) != "-"
			if stored && f.Tag.Get("json") == "-" && !structure.IsHolder(f) {
				return t.Name() + "." + f.Name
			} else if stored {
				name = cmp.Or(name, hiddenField(f.Type, seen))
			}
		}
	default:
	}
	return name
}
