package structure

import (
	"fmt"
	"slices"
	"strings"
)

// This file decides whether a stored value that the running code has skipped is data. Its bytes alone do not show that:
// false is the zero value of a bool, but data in a *bool. The record of a build that declares the field does show it.

const (
	// maxSkippedSize and maxSkippedValues limit the values that are remembered for one key. Beyond them, the key has data.
	maxSkippedSize   = 16 << 10
	maxSkippedValues = 4
)

// A SkippedValue is a stored value under a key that the running code lacks.
type SkippedValue struct {
	Key
	Codec Codec
	// Encoded is empty if the value is not known. It then counts as data.
	Encoded string
	// IsHeld means that the value's struct embeds wire.Unknown.
	IsHeld bool
}

// LooksZero reports whether the value looks like a zero value, if its type is not known.
func (v SkippedValue) LooksZero() bool { return v.Encoded != "" && v.Codec.blank([]byte(v.Encoded), 0) }

// WithSkipped appends the added values that all does not represent yet.
func WithSkipped(all []SkippedValue, added ...SkippedValue) []SkippedValue {
	for _, v := range added {
		sameKey := 0
		for _, known := range all {
			if known.Key == v.Key {
				sameKey++
			}
		}
		if slices.Contains(all, v) {
			continue
		}
		if sameKey >= maxSkippedValues || len(v.Encoded) > maxSkippedSize {
			v.Encoded = ""
		}
		if !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

// addZeros records the Pointers and Zeros of a type in a state or an event.
func (r *Record) addZeros(c Codec, t *Type, place string) {
	if t.Kind == Pointer {
		r.Pointers = append(r.Pointers, place)
	} else if t.Elem != nil {
		r.addZeros(c, t.Elem, place+"[]")
	}
	for _, f := range t.Fields {
		isOpaque := f.Type.Kind == Leaf && withoutGoName(f.Type.Name) == selfEncoded
		if (isOpaque || isArray(f.Type.Name)) && f.Zero != nil && !f.ZeroVaries {
			r.Zeros[string(c)+" "+place+"."+f.Key] = f.Zero
		}
		r.addZeros(c, f.Type, place+"."+f.Key)
	}
}

func isArray(form string) bool { return strings.HasPrefix(form, "list of ") }

// A FieldType has what a record says about one field and the values inside it. Its zero value knows nothing.
type FieldType struct {
	// The keys are folded paths that begin after the field's own path. Those of zeros have the codec as a prefix.
	forms    map[string]string
	pointers map[string]bool
	zeros    map[string]string
}

// TypeOf describes the field of a value. ok is false if r does not list its path.
func (r Record) TypeOf(v SkippedValue) (t FieldType, ok bool) {
	k := v.Key
	t = FieldType{map[string]string{}, map[string]bool{}, map[string]string{}}
	inField := func(place, prefix string) (rest string, ok bool) {
		path, hasPrefix := strings.CutPrefix(place, prefix)
		path, field := fold(path), fold(k.Path)
		return strings.TrimPrefix(path, field), hasPrefix && (path == field || isBelow(path, field))
	}
	for path, form := range r.written(k.Role, k.Name) {
		if rest, ok := inField(path, ""); ok {
			t.forms[rest] = form
		}
	}
	root := placeOf(k.Role, k.Name, "")
	for place, path := range r.JSONPaths {
		if rest, ok := inField(place, root); ok && v.Codec == JSON {
			t.forms[rest] = r.written(k.Role, k.Name)[path]
		}
	}
	for _, place := range r.Pointers {
		if rest, ok := inField(place, root); ok {
			t.pointers[rest] = true
		}
	}
	for place, zero := range r.Zeros {
		codec, place, _ := strings.Cut(place, " ")
		if rest, ok := inField(place, root); ok {
			t.zeros[codec+rest] = string(zero)
		}
	}
	return t, t.forms[""] != ""
}

// HasData reports whether a value of the field is more than its zero value or an empty list or map.
func (t FieldType) HasData(v SkippedValue) bool {
	return v.Encoded == "" || !t.isUnset(v.Codec, "", []byte(v.Encoded), 0)
}

func (t FieldType) isUnset(c Codec, path string, data []byte, depth int) bool {
	form := t.forms[path]
	zero, hasZero := t.zeros[string(c)+path]
	items, isMap, isContainer := c.split(data)
	switch {
	case string(data) == string(c.null()) || hasZero && string(data) == zero:
		return true
	case t.pointers[path] || depth > maxDepth:
		return false
	case isContainer && len(items) == 0:
		return true
	case isArray(form) && isContainer:
		return !slices.ContainsFunc(items, func(it item) bool { return !t.isUnset(c, path+"[]", it.value, depth+1) })
	case hasZero || form == "list" || strings.HasPrefix(form, "map["):
		return false
	case form == "struct" && isMap:
		return !slices.ContainsFunc(items, func(it item) bool {
			return !t.isUnset(c, fmt.Sprintf("%s.%s", path, fold(string(c.keyText(it.key)))), it.value, depth+1)
		})
	case form == "string" || form == "bytes":
		return string(data) == `""` && c == JSON || len(data) == 1 && c == CBOR
	}
	return c.blank(data, 0)
}
