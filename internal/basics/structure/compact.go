package structure

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

// Compact removes the fields that have their zero value. The result decodes to the same value, and
// does not change when the type gains a field that is not set.
func (s *Schema) Compact(data []byte) []byte {
	if s.Codec == CBOR && s.Root.hasFields() {
		compact, rest := appendCompact(make([]byte, 0, len(data)), s.Root, data)
		if compact != nil && len(rest) == 0 {
			return compact
		}
	}
	return s.compactByRewrite(data)
}

// compactByRewrite takes any data, also JSON and fields under other keys.
func (s *Schema) compactByRewrite(data []byte) []byte {
	return s.rewrite(s.Root, data, func(_ *Type, all []item) []item {
		return slices.DeleteFunc(all, func(it item) bool { return s.Codec.omits(it) })
	})
}

// omits reports whether Compact removes a field, whose value is already compact.
func (c Codec) omits(it item) bool {
	if it.field == nil {
		return false
	}
	return it.unset() && !it.field.Needed || it.field.Type.Kind == Struct && c.emptyMap(it.value)
}

// appendCompact compacts the first CBOR value of data in one pass. Every large result of a call is compacted, and a
// rewrite takes several times as long as its encoding. The result is nil for malformed data, or an unknown key.
func appendCompact(dst []byte, t *Type, data []byte) (compact, rest []byte) {
	if !t.hasFields() {
		return appendUnchanged(dst, data)
	}
	if t.Kind == Pointer || t.Outer != nil {
		return appendCompact(dst, cmp.Or(t.Outer, t.Elem), data)
	}
	expected := byte(cborArray)
	if t.Kind == Map || t.Kind == Struct {
		expected = cborMap
	}
	major, n, rest, ok := fields.CutHead(data)
	switch {
	case !ok || major != expected:
		return appendUnchanged(dst, data)
	case t.Kind == Struct:
		return appendCompactStruct(dst, t, n, rest)
	}
	dst = fields.AppendHead(dst, major, n)
	for i := uint64(0); i < n && dst != nil; i++ {
		inner := t.Elem
		if t.Kind == Tuple && i < uint64(len(t.Fields)) {
			inner = t.Fields[i].Type
		}
		if major == cborMap {
			dst, rest = appendUnchanged(dst, rest)
		}
		dst, rest = appendCompact(dst, inner, rest) // after a malformed key, rest is nil and this fails too
	}
	return dst, rest
}

func appendUnchanged(dst, data []byte) (_, rest []byte) {
	value, rest := cutValue(data)
	if value == nil {
		return nil, nil
	}
	return append(dst, value...), rest
}

// appendCompactStruct takes the n fields that follow a struct's head.
func appendCompactStruct(dst []byte, t *Type, n uint64, data []byte) (compact, rest []byte) {
	start, kept := len(dst), uint64(0)
	dst = fields.AppendHead(dst, cborMap, n)
	headEnd := len(dst)
	for range n {
		key, value := cutValue(data)
		f := fieldWithKey(t, CBOR.keyText(key))
		if key == nil || f == nil {
			return nil, nil
		}
		keyAt := len(dst)
		dst, data = appendCompact(append(dst, key...), f.Type, value)
		if dst == nil {
			return nil, nil
		}
		if CBOR.omits(item{field: f, original: value[:len(value)-len(data)], value: dst[keyAt+len(key):]}) {
			dst = dst[:keyAt]
		} else {
			kept++
		}
	}
	if kept == n {
		return dst, data
	}
	var head [9]byte
	return slices.Replace(dst, start, headEnd, fields.AppendHead(head[:0], cborMap, kept)...), data
}

func fieldWithKey(t *Type, key []byte) *Field {
	for i := range t.Fields {
		if t.Fields[i].Key == string(key) {
			return &t.Fields[i]
		}
	}
	return nil
}
