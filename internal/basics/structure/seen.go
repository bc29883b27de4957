package structure

import (
	"bytes"
	"slices"
)

// SeenFields remembers the unknown fields that a reader has already met in values of one type, and removes them from
// further values. A value without unknown fields decodes many times faster, and needs no report.
//
// It removes a value only if [WithSkipped] would learn nothing from it: that value has been seen before, or its key has
// had so many values that it counts as data.
type SeenFields struct {
	schema *Schema
	keys   []seenKey
}

// A seenKey is an unknown key of one struct.
type seenKey struct {
	in     *Type
	key    string   // encoded
	values []string // distinct, and not null
}

// maxSeenKeys bounds the search for a key. Further keys are never removed.
const maxSeenKeys = 64

// NewSeenFields returns a SeenFields that has seen nothing.
func NewSeenFields(s *Schema) *SeenFields { return &SeenFields{schema: s} }

// Add remembers the unknown fields in data.
func (s *SeenFields) Add(data []byte) {
	c := s.schema.Codec
	s.schema.rewrite(s.schema.Root, data, func(t *Type, fields []item) []item {
		for _, it := range fields {
			if it.field != nil {
				continue
			}
			if s.find(t, it.key) == nil && len(s.keys) < maxSeenKeys && !c.mayDeclare(t, it.key) {
				s.keys = append(s.keys, seenKey{in: t, key: string(it.key)})
			}
			if k := s.find(t, it.key); k != nil && !k.covers(c, it.value) {
				k.values = append(k.values, string(it.value))
			}
		}
		return fields
	})
}

// Remove returns data without the unknown fields that add nothing to those already seen. It accepts a nil s.
func (s *SeenFields) Remove(data []byte) []byte {
	if s == nil || len(s.keys) == 0 {
		return data
	}
	return s.schema.rewrite(s.schema.Root, data, func(t *Type, fields []item) []item {
		return slices.DeleteFunc(fields, func(it item) bool {
			k := s.find(t, it.key)
			return k != nil && k.covers(s.schema.Codec, it.value)
		})
	})
}

func (s *SeenFields) find(t *Type, key []byte) *seenKey {
	for i := range s.keys {
		if k := &s.keys[i]; k.in == t && k.key == string(key) {
			return k
		}
	}
	return nil
}

func (k *seenKey) covers(c Codec, value []byte) bool {
	return len(k.values) > maxSkippedValues || bytes.Equal(value, c.null()) || slices.Contains(k.values, string(value))
}

// mayDeclare reports whether a field of t can take a key. That a key was unknown in one value does not rule this out,
// because a field takes another spelling of its key only where its own key is missing.
func (c Codec) mayDeclare(t *Type, key []byte) bool {
	text := string(c.keyText(key))
	return slices.ContainsFunc(t.Fields, func(f Field) bool { return f.answersTo(text) || bytes.Equal(key, c.encodeKey(f.Key, f.IntKey)) })
}
