package structure

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

// This file tells a renamed field from one that was only added or only removed. After a rename, an
// encoded struct has data under a key that its type lacks, and also lacks one of its type's keys.
//
// An encoder may have left that key out because the field was empty. The writer's [Keys] then
// decide. Without them, the field counts as the new name if it could hold the data.

// Keys identify the fields that a type has declared, as text. Their form is stored.
type Keys string

const (
	maxKeys = 128
	keySize = 8 // the characters of a field's hash
)

func hashOfKey(t *Type, key string) string {
	sum := sha256.Sum256([]byte(t.Name + "." + key))
	return base64.RawStdEncoding.EncodeToString(sum[:])[:keySize]
}

// Keys returns those of the schema's type. It returns none if there are too many to store with each value.
func (s *Schema) Keys() Keys {
	var all []string
	for t := range s.Root.all {
		for _, f := range t.Fields {
			if hash := hashOfKey(t, f.Key); !slices.Contains(all, hash) {
				all = append(all, hash)
			}
		}
		if len(all) > maxKeys {
			return ""
		}
	}
	return Keys(strings.Join(all, ""))
}

// KeysIfOmitting is [Schema.Keys] for a value that is not compacted. Such a value shows its own keys,
// so this returns none unless the codec may leave out one of the type's fields.
func (s *Schema) KeysIfOmitting() Keys {
	for t := range s.Root.all {
		if slices.ContainsFunc(t.Fields, s.mayOmit) {
			return s.Keys()
		}
	}
	return ""
}

func (s *Schema) mayOmit(f Field) bool { return f.Zero == nil || !s.Codec.blank(f.Zero, 0) }

func (k Keys) has(t *Type, key string) bool {
	if k == "" {
		return false
	}
	hash := hashOfKey(t, key)
	for ; len(k) >= keySize; k = k[keySize:] {
		if string(k[:keySize]) == hash {
			return true
		}
	}
	return false
}

// A Writer says how a value was encoded.
type Writer struct {
	Keys Keys // of a build that has encoded or received the value; empty if they are not known
	// Declared are the keys of the build that has encoded the value, if they are known. None of them is
	// a new name, even if the value also has a key of another build that a wire.Unknown has kept.
	Declared Keys
}

// Renamed returns, as Type.key, the keys with data whose fields the schema's type seems to have renamed.
// It leaves out the ignored ones, and returns at most 16. Its error is that of an application's codec.
func (s *Schema) Renamed(data []byte, w Writer, ignored []string) (renamed []string, _ error) {
	if s.Decode != nil {
		inner, plain, err := s.unwrap(data)
		if inner == nil {
			return nil, err
		}
		s, data = inner, plain
	}
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for _, it := range fields {
			isRead := it.field != nil && (!it.retagged || s.Codec.mayHold(it.field.Type, it.value))
			if isRead || len(renamed) == 16 || it.retagged && s.Codec.blank(it.value, 0) {
				continue
			}
			name := lineOf(t.Name + "." + string(s.Codec.keyText(it.key)))
			isListed := slices.Contains(renamed, name) || slices.Contains(ignored, name)
			if !isListed && (it.retagged || s.hasNewName(t, fields, it, w)) {
				renamed = append(renamed, name)
			}
		}
		return fields
	})
	return renamed, nil
}

// RenamedOrMoved is [Schema.Renamed] for a value in a built-in codec whose writer is not known. It also finds
// a field that seems to have moved to another struct of the value.
func (s *Schema) RenamedOrMoved(data []byte) []string {
	if renamed, _ := s.Renamed(data, Writer{}, nil); len(renamed) > 0 { // only an application's codec can fail
		return renamed
	}
	var incomplete []encodedStruct
	unknown := map[string][]item{}
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		declared := 0
		for _, it := range fields {
			if it.field != nil {
				declared++
				continue
			}
			name := lineOf(t.Name + "." + string(s.Codec.keyText(it.key)))
			unknown[name] = append(unknown[name], it)
		}
		if declared < len(t.Fields) {
			incomplete = append(incomplete, encodedStruct{t, fields})
		}
		return fields
	})
	hasMoved := func(it item) bool {
		return slices.ContainsFunc(incomplete, func(to encodedStruct) bool { return s.hasNewName(to.Type, to.fields, it, Writer{}) })
	}
	maps.DeleteFunc(unknown, func(_ string, items []item) bool { return !slices.ContainsFunc(items, hasMoved) })
	return slices.Sorted(maps.Keys(unknown))
}

// An encodedStruct is one struct within an encoded value.
type encodedStruct struct {
	*Type
	fields []item
}

// lineOf returns a name that may come from any bytes as one short line of UTF-8.
func lineOf(name string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprintf("%.200s", name), "\n", " "), "?")
}

// hasNewName reports whether a struct's type has a field that may have taken the place of an unknown item.
func (s *Schema) hasNewName(t *Type, fields []item, unknown item, w Writer) bool {
	knowsKeys := w.Keys.has(t, string(s.Codec.keyText(unknown.key))) // not so if the struct was renamed too
	isBlank := s.Codec.blank(unknown.value, 0)
	for i := range t.Fields {
		f := &t.Fields[i]
		var isNew bool
		switch {
		case itemOf(fields, f) != nil:
		case isBlank && !s.Codec.blankIsData(f.Type, unknown.value):
		case w.Declared.has(t, f.Key):
		case knowsKeys:
			isNew = !w.Keys.has(t, f.Key)
		case s.mayOmit(*f):
			isNew = s.Codec.mayHold(f.Type, unknown.value)
		default:
			isNew = true
		}
		if isNew {
			return true
		}
	}
	return false
}

// blankIsData reports whether a value that looks like zero would be more than that in a type, as false
// is in a *bool. Blank values are of limited depth, so the recursion is too.
func (c Codec) blankIsData(t *Type, value []byte) bool {
	items, isMap, _ := c.split(value)
	switch {
	case string(value) == string(c.null()) || !c.mayHoldBlank(t, value):
		return false
	case t.Kind == Pointer:
		return true
	case t.Kind == Map:
		return len(items) > 0
	case t.Kind == Struct && isMap:
		return slices.ContainsFunc(items, func(it item) bool {
			key := string(c.keyText(it.key))
			return slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Key == key && c.blankIsData(f.Type, it.value) })
		})
	}
	return false
}

// mayHoldBlank is a stricter mayHold for a value that looks like zero. Applications usually stop
// setting a field before they remove it, so such a value must not match a field of another type.
func (c Codec) mayHoldBlank(t *Type, value []byte) bool {
	for t.Kind == Pointer || t.Outer != nil {
		t = cmp.Or(t.Outer, t.Elem)
	}
	items, _, _ := c.split(value)
	switch {
	case string(value) == string(c.null()):
		return true
	case !c.mayHold(t, value):
		return false
	case t.Kind == Struct:
		return len(items) == 0 || slices.ContainsFunc(items, func(it item) bool {
			key := string(c.keyText(it.key))
			return slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Key == key || f.answersTo(key) })
		})
	case t.Kind == Map:
		return !slices.ContainsFunc(items, func(it item) bool { return !c.mayHoldBlank(t.Elem, it.value) })
	case t.IsText || t.Name == "bytes":
		return c.isText(value) || c.isBytes(value)
	case t.Name == "Time": // CBOR writes the zero time as null
		return string(value) == zeroTimeJSON
	}
	return true
}

func (c Codec) isText(value []byte) bool {
	return c == JSON && value[0] == '"' || c == CBOR && value[0]&0xe0 == cborText
}

func (c Codec) isBytes(value []byte) bool { return c == CBOR && value[0]&0xe0 == cborBytes }

// mayHold reports whether an encoded value has the general form of a type. It reports true if in doubt.
func (c Codec) mayHold(t *Type, value []byte) bool {
	for t.Kind == Pointer {
		t = t.Elem
	}
	_, isMap, isComposite := c.split(value)
	isBool := value[0] == 0xf4 || value[0] == 0xf5
	if c == JSON {
		isBool = value[0] == 't' || value[0] == 'f'
	}
	switch {
	case t.Kind == Struct || t.Kind == Map:
		return isMap
	case isArray(t.Name) && c.isBytes(value): // the form of a [16]byte
		_, length, _, _ := fields.CutHead(value)
		return t.Name == fmt.Sprintf("list of %d", length)
	case t.Kind == List || t.Kind == Tuple:
		return isComposite && !isMap
	case t.Name == "string":
		return c.isText(value)
	case t.Name == "bool":
		return isBool
	case slices.Contains([]string{"int", "uint", "float"}, strings.TrimRight(t.Name, "0123456789")):
		return !isComposite && !c.isText(value) && !c.isBytes(value) && !isBool
	}
	return true
}

// unwrap returns what an application's codec passes to the built-in codec that it wraps, and the schema
// of that. The schema is nil if it wraps none.
func (s *Schema) unwrap(data []byte) (inner *Schema, plain []byte, _ error) {
	var got capture
	if err := s.Decode(data, &got); err != nil {
		return nil, nil, err
	}
	switch got.codec {
	case CBOR:
		inner = s.AsCBOR()
	case JSON:
		inner, _ = s.Inner()
	}
	return inner, got.data, nil
}

// A capture keeps the bytes that a built-in codec is asked to decode.
type capture struct {
	codec Codec
	data  []byte
}

func (c *capture) UnmarshalCBOR(data []byte) error {
	c.codec, c.data = CBOR, slices.Clone(data)
	return nil
}

func (c *capture) UnmarshalJSON(data []byte) error {
	c.codec, c.data = JSON, slices.Clone(data)
	return nil
}

// MayLackField reports whether a struct in data lacks a field that its type declares. It reports true if this package
// cannot read the codec's data.
func (s *Schema) MayLackField(data []byte) bool {
	isPresent := map[string]bool{}
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for i, f := range t.Fields {
			isPresent[f.Key] = isPresent[f.Key] || itemOf(fields, &t.Fields[i]) != nil
		}
		return fields
	})
	return len(isPresent) == 0 || slices.Contains(slices.Collect(maps.Values(isPresent)), false)
}
