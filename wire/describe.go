package wire

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// descriptions caches a *structure.Schema for each described.
var descriptions syncmap.Map

type described struct {
	codec string
	typ   reflect.Type
}

// describe returns the schema of a type. Behind an application's codec, that can be one that [NewProtocol] would refuse.
func describe(c Codec, t reflect.Type) *structure.Schema {
	builtIn, ok := c.(structural)
	if !ok {
		inner := func() (*structure.Schema, bool) { return describeInner(c, t) }
		asCBOR := func() *structure.Schema {
			if isProtoMessage(t) {
				return describe(c, t)
			}
			return describe(CBOR, t)
		}
		asJSON := func() *structure.Schema { return describe(JSON, t) }
		decode := func(data []byte, into any) error { return decodeCaught(c.Decode, data, into) }
		return &structure.Schema{
			Codec: structure.Codec(c.Name()), Root: &structure.Type{Name: t.String()}, Inner: inner, AsCBOR: asCBOR, AsJSON: asJSON,
			Decode: decode, Skipped: skippedValues(c, t), HiddenInCBOR: hiddenFields(t),
		}
	}
	key := described{c.Name(), t}
	s, ok := descriptions.Load(key)
	if !ok {
		d := &describer{codec: builtIn, walk: walk{rules: builtIn.rules()}, enclosing: typeSchemas{}, first: typeSchemas{}}
		schema := &structure.Schema{Codec: structure.Codec(c.Name()), Root: d.typeOf(t, "struct"), Skipped: skippedValues(c, t)}
		if schema.Codec == structure.CBOR {
			schema.HiddenInCBOR = hiddenFields(t)
		}
		s, _ = descriptions.LoadOrStore(key, schema)
	}
	return s.(*structure.Schema)
}

// describeInner implements structure.Schema.Inner. It sends a value through the codec that only a built-in
// one can decode, because its key has another spelling.
func describeInner(c Codec, t reflect.Type) (_ *structure.Schema, builtIn bool) {
	type probe struct {
		Set bool `cbor:"in_cbor" json:"in_json"`
	}
	var got struct{ InCBOR, InJSON bool }
	data, err := appendValue(c, nil, probe{true})
	if err == nil {
		_ = decodeCaught(c.Decode, data, &got) // a failure sets neither field
	}
	switch {
	case isProtoMessage(t):
		return describe(c, t), false
	case got.InCBOR:
		return describe(CBOR, t), true
	}
	return describe(JSON, t), got.InJSON
}

// isProtoMessage reports whether t is a Protocol Buffers message, whose fields have their own rules.
func isProtoMessage(t reflect.Type) bool {
	message := reflect.TypeFor[interface{ ProtoMessage() }]()
	return t.Implements(message) || reflect.PointerTo(t).Implements(message)
}

// A describer builds the schemas of one codec.
type describer struct {
	codec structural
	walk
	enclosing typeSchemas // the types that are being described
	first     typeSchemas // the first description of each struct
	fields    int         // described so far
	recurses  bool        // some type contains itself
}

type typeSchemas = map[reflect.Type]*structure.Type

// maxRepeatedFields is the size from which a recursive type's schema describes each further struct only once. Types that
// point to each other have a path for each of their orders, which would be 100,000 for eight types.
const maxRepeatedFields = 500

// typeOf describes t. where names it if it is an anonymous struct.
func (d *describer) typeOf(t reflect.Type, where string) *structure.Type {
	if outer := d.enclosing[t]; outer != nil {
		d.recurses = true
		return &structure.Type{Name: structure.Recursive, Outer: outer}
	}
	if first := d.first[t]; first != nil && d.recurses && d.fields > maxRepeatedFields {
		return &structure.Type{Name: structure.Recursive, Outer: first}
	}
	s := new(structure.Type)
	d.enclosing[t] = s
	defer delete(d.enclosing, t)
	*s = *d.newType(t, where)
	if s.Kind == structure.Struct && d.first[t] == nil {
		d.first[t] = s
	}
	return s
}

func (d *describer) newType(t reflect.Type, where string) *structure.Type {
	switch k := t.Kind(); {
	case d.rules.builtin[t] || k != reflect.Pointer && d.rules.ownFormOf(t) != nil:
		return &structure.Type{Name: t.Name(), IsText: d.isText(t)}
	case k == reflect.Pointer:
		return &structure.Type{Kind: structure.Pointer, Elem: d.typeOf(t.Elem(), where)}
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &structure.Type{Name: "bytes"}
	case k == reflect.Slice:
		return &structure.Type{Kind: structure.List, Name: "list", Elem: d.typeOf(t.Elem(), where)}
	case k == reflect.Array:
		return &structure.Type{Kind: structure.List, Name: fmt.Sprintf("list of %d", t.Len()), Elem: d.typeOf(t.Elem(), where)}
	case k == reflect.Map:
		return &structure.Type{Kind: structure.Map, Name: "map[" + d.keyName(t.Key()) + "]", IsText: d.isText(t.Key()), Elem: d.typeOf(t.Elem(), where)}
	case k == reflect.Struct:
		s := &structure.Type{Kind: structure.Struct, Name: where}
		if t.Name() != "" {
			s.Name = t.Name()
		}
		if d.positional(t) {
			s.Kind = structure.Tuple
		}
		d.addFields(s, t)
		return s
	case k == reflect.Int || k == reflect.Uint:
		return &structure.Type{Name: k.String() + "64"}
	default:
		return &structure.Type{Name: k.String()}
	}
}

// isText reports whether the codec encodes a type with its method MarshalText.
func (d *describer) isText(t reflect.Type) bool {
	form := d.rules.ownFormOf(t)
	return form != nil && !d.rules.builtin[t] && form.marshal == reflect.TypeFor[encoding.TextMarshaler]()
}

func (d *describer) keyName(t reflect.Type) string {
	key := d.typeOf(t, "struct")
	if len(key.Fields) == 0 {
		return key.Name
	}
	var keys []string
	for _, f := range key.Fields {
		keys = append(keys, f.Key)
	}
	sorting.Ascending(keys)
	return "{" + strings.Join(keys, ", ") + "}"
}

// addFields takes the structs that embed t, because one of them may be t itself.
func (d *describer) addFields(s *structure.Type, t reflect.Type, embedding ...reflect.Type) {
	if slices.Contains(embedding, t) {
		return
	}
	for f := range t.Fields() {
		target := f.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		switch tag := d.tagOf(f); {
		case structure.IsHolder(f) && !tag.skip:
			s.Holders++
		case tag.skip || f.Name == "_":
		case f.Anonymous && tag.key == "" && target.Kind() == reflect.Struct:
			d.addFields(s, target, append(embedding, t)...)
		case f.IsExported():
			field := structure.Field{Key: cmp.Or(tag.key, f.Name), Name: f.Name, IntKey: tag.note == noteIntKey, Type: d.typeOf(f.Type, s.Name+"."+f.Name)}
			if key, _, _ := strings.Cut(f.Tag.Get("json"), ","); key != field.Key {
				field.JSONKey = key
			}
			if tag.note == noteQuoted {
				field.Type = &structure.Type{Name: field.Type.Name + tag.note}
			}
			field.Zero, field.Needed = d.zeroOf(f)
			if kind := field.Type.Kind; kind == structure.Leaf || kind == structure.List {
				again, _ := d.zeroOf(f)
				field.ZeroVaries = !slices.Equal(again, field.Zero)
			}
			d.fields++
			s.Fields = append(s.Fields, field)
		}
	}
}

// zeroOf encodes a field's zero value under its tags. The encoding is needed if decoding it makes a
// map, because code may then rely on that map.
func (d *describer) zeroOf(f reflect.StructField) (zero []byte, needed bool) {
	alone := reflect.New(reflect.StructOf([]reflect.StructField{{Name: f.Name, Type: f.Type, Tag: f.Tag}}))
	data, err := appendValue(d.codec, nil, alone.Interface())
	if err != nil {
		return nil, false
	}
	needed = decodeCaught(d.codec.decodeExact, data, alone.Interface()) == nil && hasMap(alone.Elem())
	return structure.Codec(d.codec.Name()).OnlyValue(data), needed
}

func hasMap(v reflect.Value) bool {
	if v.Kind() == reflect.Struct {
		for _, field := range v.Fields() {
			if hasMap(field) {
				return true
			}
		}
	}
	return v.Kind() == reflect.Map && !v.IsNil()
}
