package structure

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// The option omitempty leaves out a list or map without items, which then decodes as nil. An argument
// must keep that difference: it tells "remove all labels" from "do not change the labels". Its bytes cannot
// change, because nodes of all releases compare them to recognize a retry. So its empties travel beside it.
//
// Empties are a sparse value in the same codec. A struct or map has only the entries that lead to an omitted
// list or map, and a list has null for each other item.
//
// CBOR writes the zero time as null, so a pointer to it would decode as nil. Its text is among the empties too.

// ZeroTime is the CBOR text that decodes as the zero time.
const ZeroTime = "\x740001-01-01T00:00:00Z"

func findZeroTime(pointer reflect.Value) []byte {
	if t := pointer.Interface().(*time.Time); t == nil || !t.IsZero() {
		return nil
	}
	return []byte(ZeroTime)
}

// An ExactAppender is a codec that can write a value together with its empties, which is quicker than [Restore].
type ExactAppender interface {
	// AppendExact appends the bytes that Restore would give for what pointer points to. It returns nil if it cannot.
	AppendExact(dst []byte, pointer any) []byte
}

// A finder returns the empties of a value, or nil if it has none.
type finder func(reflect.Value) []byte

// EmptiesFinder returns a function that gives the empties of a value of the schema's Go type t. It returns
// nil if no such value has any. encode is the codec's encoder.
//
// A struct may have an encoded value of another type in a field F of bytes. It can put that value's empties in
// a field that is not encoded and has the tag empties:"F". [Restore] then restores them within F.
func (s *Schema) EmptiesFinder(t reflect.Type, encode func(dst []byte, v any) ([]byte, error)) func(reflect.Value) []byte {
	return finderBuilder{s.Codec, encode}.build(s.Root, t)
}

type finderBuilder struct {
	codec  Codec
	encode func(dst []byte, v any) ([]byte, error)
}

func (b finderBuilder) build(t *Type, goType reflect.Type) finder {
	if b.codec == CBOR && t.Kind == Pointer && goType == reflect.TypeFor[*time.Time]() {
		return findZeroTime
	}
	if t.Outer != nil { // each level of a recursive type is built when a value first has it
		outer := sync.OnceValue(func() finder { return b.build(t.Outer, goType) })
		return func(v reflect.Value) []byte { return outer()(v) }
	}
	switch t.Kind {
	case Leaf:
		return nil
	case Struct, Tuple:
		return b.ofFields(t, goType)
	default:
	}
	find := b.build(t.Elem, goType.Elem())
	switch {
	case find == nil:
		return nil
	case t.Kind == List:
		return func(v reflect.Value) []byte {
			return b.list(v.Len(), func(i int) []byte { return find(v.Index(i)) })
		}
	case t.Kind == Map:
		return func(v reflect.Value) []byte { return b.inMap(v, find) }
	}
	return func(v reflect.Value) []byte {
		if v.IsNil() {
			return nil
		}
		return find(v.Elem())
	}
}

func (b finderBuilder) list(n int, find func(i int) []byte) []byte {
	var items []item
	for i := range n {
		found := find(i)
		if found == nil {
			continue
		}
		if items == nil {
			items = slices.Repeat([]item{{value: b.codec.null()}}, n)
		}
		items[i].value = found
	}
	if items == nil {
		return nil
	}
	return b.codec.join(items, false, n)
}

func (b finderBuilder) entries(items []item) []byte {
	if items == nil {
		return nil
	}
	sorting.Func(items, func(a, b item) int { return bytes.Compare(a.key, b.key) })
	return b.codec.join(items, true, 0)
}

func (b finderBuilder) inMap(m reflect.Value, find finder) []byte {
	var items []item
	value := reflect.New(m.Type().Elem()).Elem()
	for entry := m.MapRange(); entry.Next(); {
		value.SetIterValue(entry)
		found := find(value)
		if found == nil {
			continue
		}
		if items == nil {
			items = make([]item, 0, m.Len())
		}
		if key := b.mapKey(entry.Key()); key != nil {
			items = append(items, item{key: key, value: found})
		}
	}
	return b.entries(items)
}

// mapKey returns the encoding of a key, or nil after a failure, which also fails the whole value.
func (b finderBuilder) mapKey(key reflect.Value) []byte {
	if key.Type() == reflect.TypeFor[string]() {
		return b.codec.encodeKey(key.String(), false)
	}
	alone := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	alone.SetMapIndex(key, reflect.ValueOf(true))
	data, _ := b.encode(nil, alone.Interface())
	if entry, _, _ := b.codec.split(data); len(entry) == 1 {
		return entry[0].key
	}
	return nil
}

func (b finderBuilder) ofFields(t *Type, goType reflect.Type) finder {
	finders, keys := make([]finder, len(t.Fields)), make([][]byte, len(t.Fields))
	for i, f := range t.Fields {
		sameKey := func(other Field) bool { return other.Key == f.Key }
		if slices.ContainsFunc(t.Fields[:i], sameKey) || slices.ContainsFunc(t.Fields[i+1:], sameKey) {
			continue // one field hides the other, which only an application's codec allows
		}
		finders[i], keys[i] = b.ofField(f, goType), b.codec.encodeKey(f.Key, f.IntKey)
	}
	if !slices.ContainsFunc(finders, func(f finder) bool { return f != nil }) {
		return nil
	}
	return func(v reflect.Value) []byte {
		find := func(i int) []byte {
			if finders[i] == nil {
				return nil
			}
			return finders[i](v)
		}
		if t.Kind == Tuple {
			return b.list(len(finders), find)
		}
		var items []item
		for i, key := range keys {
			if found := find(i); found != nil {
				items = append(items, item{key: key, value: found})
			}
		}
		return b.entries(items)
	}
}

// ofField returns a finder that takes the field's struct.
func (b finderBuilder) ofField(f Field, of reflect.Type) finder {
	for other := range of.Fields() {
		if other.Tag.Get("empties") == f.Name && b.codec == CBOR {
			return func(v reflect.Value) []byte { return embed(bytesIn(v.FieldByIndex(other.Index))) }
		}
	}
	goField, ok := b.goField(f, of)
	if !ok {
		return nil
	}
	inner, empty := b.build(f.Type, goField.Type), b.omitted(f, goField)
	if inner == nil && empty == nil {
		return nil
	}
	return func(v reflect.Value) []byte {
		switch v, err := v.FieldByIndexErr(goField.Index); {
		case err != nil: // an embedded pointer is nil
		case empty != nil && !v.IsNil() && v.Len() == 0:
			return empty
		case inner != nil:
			return inner(v)
		}
		return nil
	}
}

// bytesIn returns the value of a []byte, or of a pointer to one, which may be nil.
func bytesIn(v reflect.Value) []byte {
	if v.IsNil() {
		return nil
	}
	return reflect.Indirect(v).Bytes()
}

// goField finds a field by its name and its key, because embedded structs may use a name twice. It
// takes the structs that embed of, because one of them may be that type itself.
func (b finderBuilder) goField(f Field, of reflect.Type, embedding ...reflect.Type) (reflect.StructField, bool) {
	if slices.Contains(embedding, of) {
		return reflect.StructField{}, false
	}
	for candidate := range of.Fields() {
		target := candidate.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		tag := b.tag(candidate)
		key, _, _ := strings.Cut(tag, ",")
		switch {
		case tag == "-":
		case candidate.Anonymous && key == "" && target.Kind() == reflect.Struct:
			if inner, ok := b.goField(f, target, append(embedding, of)...); ok {
				inner.Index = slices.Concat(candidate.Index, inner.Index)
				return inner, true
			}
		case candidate.Name == f.Name && (key == f.Key || key == "" && f.Key == f.Name):
			return candidate, true
		}
	}
	return reflect.StructField{}, false
}

func (b finderBuilder) tag(f reflect.StructField) string {
	if tag := f.Tag.Get(string(b.codec)); tag != "" {
		return tag
	}
	return f.Tag.Get("json")
}

// omitted returns the encoding of a field without items, or nil if omitempty does not leave that out.
func (b finderBuilder) omitted(f Field, goField reflect.StructField) []byte {
	var empty reflect.Value
	switch t := goField.Type; {
	case f.Zero != nil || !strings.Contains(b.tag(goField), ",omitempty"):
		return nil
	case t.Kind() == reflect.Slice && (f.Type.Kind == List || f.Type.Name == "bytes"):
		empty = reflect.MakeSlice(t, 0, 0)
	case f.Type.Kind == Map:
		empty = reflect.MakeMap(t)
	default:
		return nil
	}
	data, _ := b.encode(nil, empty.Interface()) // it has nothing that can fail
	return data
}

// embed wraps the empties of an embedded value.
func embed(empties []byte) []byte {
	if len(empties) == 0 {
		return nil
	}
	return append(fields.AppendHead(nil, cborBytes, uint64(len(empties))), empties...)
}

func (c Codec) null() []byte {
	if c == JSON {
		return []byte("null")
	}
	return []byte{cborSimple | 22}
}

// Restore returns an encoded value with its empties. The value may have been compacted.
func Restore(data, empties []byte) []byte { return restoreAt(data, empties, 0) }

func restoreAt(data, empties []byte, depth int) []byte {
	switch {
	case len(empties) == 0:
		return data
	case empties[0] == '{' || empties[0] == '[': // no CBOR list or map begins so
		return JSON.restore(data, empties, depth)
	}
	return CBOR.restore(data, empties, depth)
}

// maxEmptiesDepth bounds the recursion in damaged data.
const maxEmptiesDepth = 100

func (c Codec) restore(data, empties []byte, depth int) []byte {
	if depth > maxEmptiesDepth {
		return data
	}
	if c == CBOR && string(empties) == ZeroTime && bytes.Equal(data, c.null()) {
		return empties
	}
	if c == CBOR && len(data) > 0 && data[0]&0xe0 == cborBytes {
		return restoreEmbedded(data, empties, depth+1)
	}
	additions, addsToMap, ok := c.split(empties)
	if !ok {
		return data
	}
	items, isMap, ok := c.split(data)
	if !ok || isMap != addsToMap || !isMap && len(items) != len(additions) {
		return data
	}
	index := map[string]int{}
	for i := 0; isMap && i < len(items); i++ {
		index[string(items[i].key)] = i
	}
	for i, addition := range additions {
		present := true
		if isMap {
			i, present = index[string(addition.key)]
		}
		if present {
			items[i].value = c.restore(items[i].value, addition.value, depth+1)
		} else {
			items = append(items, addition)
		}
	}
	if isMap {
		items = c.order(items)
	}
	return c.join(items, isMap, len(data)+len(empties))
}

func restoreEmbedded(data, empties []byte, depth int) []byte {
	_, _, value, _ := fields.CutHead(data)
	major, _, inner, ok := fields.CutHead(empties)
	if !ok || major != cborBytes || len(inner) == 0 {
		return data
	}
	return embed(restoreAt(value, inner, depth))
}
