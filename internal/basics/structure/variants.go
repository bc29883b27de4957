package structure

import (
	"bytes"
	"iter"
	"slices"
)

// Variants yields the bytes that other versions of a type would have written for the value in data.
// versions are the known ones, with the current one first. Encodings may repeat.
//
// A variant differs only in its tags and in fields that are not set. For versions that are not
// known, it guesses which fields they lacked, up to a bound.
func Variants(data []byte, versions []*Schema) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		seen := map[string]bool{}
		for _, from := range versions {
			for _, key := range []func(*Field) string{ownKey, goKey} {
				for _, source := range [][]byte{data, from.withEmpties(data)} {
					set, ok := from.setFields(source, key)
					if ok && !seen[string(set)] && !fillEach(set, from.Codec, versions, yield) {
						return
					}
					seen[string(set)] = seen[string(set)] || ok
				}
			}
		}
		if full, ok := versions[0].fill(data); ok {
			versions[0].guess(full, yield)
		}
	}
}

// fillEach yields the full and the compact encoding of each version, and reports whether to go on.
func fillEach(set []byte, codec Codec, versions []*Schema, yield func([]byte) bool) bool {
	for _, to := range versions {
		if full, ok := to.fill(set); ok && to.Codec == codec && (!yield(full) || !yield(to.Compact(full))) {
			return false
		}
	}
	return true
}

// empty returns the encoding of a list or map without items, or nil for another type.
func (s *Schema) empty(t *Type) []byte {
	if t.Kind != List && t.Kind != Map {
		return nil
	}
	return s.Codec.join(nil, t.Kind == Map, 2)
}

// withEmpties assumes that the lists and maps that omitempty left out were empty, and not nil.
func (s *Schema) withEmpties(data []byte) []byte {
	return s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for i := range t.Fields {
			if f := &t.Fields[i]; f.Zero == nil && s.empty(f.Type) != nil && itemOf(fields, f) == nil {
				fields = append(fields, item{key: s.Codec.encodeKey(f.Key, f.IntKey), value: s.empty(f.Type)})
			}
		}
		return fields
	})
}

func ownKey(f *Field) string { return f.Key }

func goKey(f *Field) string { return f.Name }

// setFields removes the unset fields and renames the rest. It reports false if one is unknown.
func (s *Schema) setFields(data []byte, key func(*Field) string) (_ []byte, ok bool) {
	ok = true
	return s.rewrite(s.Root, data, func(_ *Type, fields []item) (set []item) {
		for _, it := range fields {
			if ok = ok && it.field != nil; ok && !it.unset() {
				it.key = s.Codec.encodeKey(key(it.field), it.field.IntKey)
				set = append(set, it)
			}
		}
		return set
	}), ok
}

// fill returns what the type's encoder writes for the value in data. It reports false if a field is
// unknown.
func (s *Schema) fill(data []byte) (_ []byte, ok bool) {
	ok = true
	return s.rewrite(s.Root, data, func(t *Type, fields []item) (all []item) {
		ok = ok && itemOf(fields, nil) == nil
		for i := range t.Fields {
			f := &t.Fields[i]
			value := f.Zero
			if it := itemOf(fields, f); it != nil && (f.Zero != nil || !bytes.Equal(it.value, s.empty(f.Type))) {
				value = it.value
			}
			if value != nil {
				all = append(all, item{key: s.Codec.encodeKey(f.Key, f.IntKey), value: value})
			}
		}
		return s.Codec.order(all)
	}), ok
}

// The bounds of guess.
const (
	maxGuesses    = 4096
	maxGuessBytes = 16 << 20
)

// A fieldID names a field wherever its struct is used.
type fieldID struct{ typ, field string }

// guess yields data without some of its unset fields, with and without tags.
func (s *Schema) guess(data []byte, yield func([]byte) bool) {
	left := min(maxGuesses, maxGuessBytes/max(len(data), 1))
	for missing := range subsets(s.unsetFields(data)) {
		for _, key := range []func(*Field) string{ownKey, goKey} {
			if left--; left < 0 || !yield(s.without(data, missing, key)) {
				return
			}
		}
	}
}

func (s *Schema) without(data []byte, missing []fieldID, key func(*Field) string) []byte {
	return s.rewrite(s.Root, data, func(t *Type, fields []item) (kept []item) {
		for _, it := range fields {
			if it.field != nil && !slices.Contains(missing, fieldID{t.Name, it.field.Name}) {
				it.key = s.Codec.encodeKey(key(it.field), it.field.IntKey)
				kept = append(kept, it)
			}
		}
		return s.Codec.order(kept)
	})
}

// unsetFields lists the fields that occur in data and are never set, the last declared first.
func (s *Schema) unsetFields(data []byte) (ids []fieldID) {
	unset := map[fieldID]bool{}
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for _, it := range fields {
			if it.field != nil {
				id := fieldID{t.Name, it.field.Name}
				soFar, seen := unset[id]
				unset[id] = it.unset() && (soFar || !seen)
			}
		}
		return fields
	})
	for t := range s.Root.all {
		for _, f := range slices.Backward(t.Fields) {
			if id := (fieldID{t.Name, f.Name}); unset[id] && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// subsets yields the empty set, then the runs of neighbours, which a release is most likely to have
// added, and then all subsets.
func subsets(ids []fieldID) iter.Seq[[]fieldID] {
	return func(yield func([]fieldID) bool) {
		if !yield(nil) {
			return
		}
		for n := 1; n <= len(ids); n++ {
			for from := 0; from+n <= len(ids); from++ {
				if !yield(ids[from : from+n]) {
					return
				}
			}
		}
		for mask := 1; mask < 1<<min(len(ids), 30); mask++ {
			var subset []fieldID
			for i, id := range ids {
				if mask>>i&1 != 0 {
					subset = append(subset, id)
				}
			}
			if !yield(subset) {
				return
			}
		}
	}
}
