package structure

import (
	"bytes"
	"slices"
)

// A struct that has kept a field of another build, and has omitted an empty field of its own, is encoded
// like one that was written before a rename. A reader without the writer's [Keys] cannot tell them apart.
// The writer therefore spells out the omitted fields of such a struct, which shows that it declares them.

// SpellOut adds the omitted fields to each struct that has data in a wire.Unknown. A field whose zero value
// has no encoding is added as null. It returns data itself if there is nothing to add.
func (s *Schema) SpellOut(data []byte) []byte {
	isKept := func(it item) bool { return it.field == nil && !s.Codec.blank(it.value, 0) }
	hasAdded := false
	full := s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		if t.Holders == 0 || !slices.ContainsFunc(fields, isKept) {
			return fields
		}
		for i, f := range t.Fields {
			if itemOf(fields, &t.Fields[i]) != nil {
				continue
			}
			added := item{key: s.Codec.encodeKey(f.Key, f.IntKey), value: f.Zero}
			if f.Zero == nil {
				added.value = s.Codec.null()
			}
			fields, hasAdded = append(fields, added), true
		}
		return s.Codec.order(fields)
	})
	if !hasAdded {
		return data
	}
	return full
}

// Additions returns the sparse value with which [Restore] makes full out of data, or nil if they are equal.
// Both are CBOR, and full must come from data by Restore and [Schema.SpellOut].
func Additions(data, full []byte) []byte {
	if bytes.Equal(data, full) {
		return nil
	}
	before, _, isComposite := CBOR.split(data)
	if !isComposite { // it is absent, or is the null that stands for the zero time
		return full
	}
	after, isMap, _ := CBOR.split(full)
	sparse := finderBuilder{codec: CBOR}
	if !isMap {
		return sparse.list(len(after), func(i int) []byte { return Additions(before[i].value, after[i].value) })
	}
	values := map[string][]byte{}
	for _, it := range before {
		values[string(it.key)] = it.value
	}
	var entries []item
	for _, it := range after {
		if added := Additions(values[string(it.key)], it.value); added != nil {
			entries = append(entries, item{key: it.key, value: added})
		}
	}
	return sparse.entries(entries)
}
