package structure

import (
	"bytes"
	"cmp"
	"slices"
)

// An edit changes the fields of one encoded struct.
type edit func(t *Type, fields []item) []item

// rewrite applies an edit to every struct in data, the innermost first.
func (s *Schema) rewrite(t *Type, data []byte, e edit) []byte {
	if !t.hasFields() {
		return data
	}
	if t.Kind == Pointer || t.Outer != nil {
		return s.rewrite(cmp.Or(t.Outer, t.Elem), data, e)
	}
	items, isMap, ok := s.Codec.split(data)
	if !ok || isMap != (t.Kind == Map || t.Kind == Struct) {
		return data
	}
	if t.Kind == Struct {
		s.resolve(t, items)
	}
	for i := range items {
		it, inner := &items[i], t.Elem
		if it.field != nil {
			inner = it.field.Type
		} else if t.Kind == Tuple && i < len(t.Fields) {
			inner = t.Fields[i].Type
		}
		it.original, it.value = it.value, s.rewrite(inner, it.value, e)
	}
	if t.Kind == Struct {
		items = e(t, items)
	}
	return s.Codec.join(items, isMap, len(data))
}

// resolve finds the field of each item. An unknown key is given to a field that answers to it and
// has no item, if there is exactly one such field.
func (s *Schema) resolve(t *Type, items []item) {
	for i := range items {
		items[i].field = fieldWithKey(t, s.Codec.keyText(items[i].key))
	}
	for i := range items {
		if items[i].field != nil {
			continue
		}
		var candidates []*Field
		key := string(s.Codec.keyText(items[i].key))
		for j := range t.Fields {
			if f := &t.Fields[j]; itemOf(items, f) == nil && f.answersTo(key) {
				candidates = append(candidates, f)
			}
		}
		if len(candidates) == 1 {
			items[i].field, items[i].retagged = candidates[0], true
		}
	}
}

func itemOf(items []item, f *Field) *item {
	for i := range items {
		if items[i].field == f {
			return &items[i]
		}
	}
	return nil
}

// Retag gives each field that was encoded under other tags its current key.
func (s *Schema) Retag(data []byte) []byte {
	return s.rewrite(s.Root, data, func(_ *Type, fields []item) []item {
		for i, it := range fields {
			if it.retagged {
				fields[i].key = s.Codec.encodeKey(it.field.Key, it.field.IntKey)
			}
		}
		return fields
	})
}

// unset reports whether an item is a known field with its zero value.
func (it item) unset() bool { return it.field != nil && bytes.Equal(it.original, it.field.Zero) }

// Expand adds the fields that [Schema.Compact] has removed, and any others that the type has gained since.
func (s *Schema) Expand(data []byte) []byte {
	return s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for i, f := range t.Fields {
			if f.Zero != nil && itemOf(fields, &t.Fields[i]) == nil {
				fields = append(fields, item{key: s.Codec.encodeKey(f.Key, f.IntKey), value: f.Zero})
			}
		}
		return fields
	})
}

// Disambiguator returns a function that removes the unset fields that a version without them would
// take for data, such as a zero decimal. It changes no JSON, which other programs may read.
func (s *Schema) Disambiguator() func([]byte) []byte {
	misleads := func(f Field) bool { return f.Zero != nil && !f.Needed && !s.Codec.blank(f.Zero, 0) }
	if s.Codec != CBOR || s.Root.visit(func(t *Type) bool { return !slices.ContainsFunc(t.Fields, misleads) }) {
		return func(data []byte) []byte { return data }
	}
	return func(data []byte) []byte {
		return s.rewrite(s.Root, data, func(_ *Type, fields []item) []item {
			return slices.DeleteFunc(fields, func(it item) bool { return it.unset() && misleads(*it.field) })
		})
	}
}

// Unknown returns, as Type.key, up to 16 fields that hold data under a key that the type
// neither declares nor keeps.
func (s *Schema) Unknown(data []byte) (unknown []string) {
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for _, it := range fields {
			isKept := t.Holders > 0 || it.field != nil && !it.retagged
			if isKept || len(unknown) == 16 || s.Codec.blank(it.value, 0) {
				continue
			}
			if name := t.Name + "." + string(s.Codec.keyText(it.key)); !slices.Contains(unknown, name) {
				unknown = append(unknown, name)
			}
		}
		return fields
	})
	return unknown
}
