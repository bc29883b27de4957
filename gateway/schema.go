package gateway

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A schema describes the JSON that decodes into a Go type. Those of a recursive type form a cycle.
type schema struct {
	typ      reflect.Type
	form     form
	nullable bool
	opaque   bool              // the type may write other JSON than form says, so the document allows any
	elem     *schema           // of a pointer, list, map or quoted value
	fields   []*field          // of a struct
	byName   map[string]*field // the same
	enum     []any             // as package json decodes them; nil unless the type lists its values
	keys     []reflect.Value   // the values of a map's key type, if it lists them

	// Only the outermost schema has these.
	lenient bool // unknown fields are ignored at every level
	ignored []ignoredCheck

	inexact map[json.Number]bool // the numbers of one call that its client may have rounded
}

// A form is the way in which package json decodes a type.
type form int

const (
	anyForm form = iota // an interface, or a type with UnmarshalJSON
	boolForm
	integerForm
	numberForm
	stringForm
	textForm // a type with UnmarshalText
	bytesForm
	quotedForm // a scalar with the option "string"
	listForm
	mapForm
	structForm
	pointerForm
)

// jsonType returns the name of the form in JSON Schema, or "" if it allows any value.
func (f form) jsonType() string {
	return [...]string{
		boolForm: "boolean", integerForm: "integer", numberForm: "number",
		stringForm: "string", textForm: "string", bytesForm: "string", quotedForm: "string",
		listForm: "array", mapForm: "object", structForm: "object", pointerForm: "",
	}[f]
}

// A field is a member of a struct's JSON.
type field struct {
	name     string
	schema   *schema
	required bool
	tag      tag
}

// target returns the schema of what a pointer points to, or s if it is not a pointer.
func (s *schema) target() *schema {
	for s.form == pointerForm {
		s = s.elem
	}
	return s
}

// allowingUnknown returns a schema that ignores unknown fields instead of refusing them.
func (s *schema) allowingUnknown() *schema {
	lenient := *s
	lenient.lenient = true
	return &lenient
}

// argumentSchema describes a pointer as its target, so that null cannot become a nil argument.
func argumentSchema(t reflect.Type) *schema {
	if t.Kind() == reflect.Pointer {
		return schemaOf(t.Elem())
	}
	return schemaOf(t)
}

// schemaOf describes the JSON form of a type.
func schemaOf(t reflect.Type) *schema {
	b := schemaBuilder{built: map[reflect.Type]*schema{}}
	s := b.build(t)
	b.readTags()
	s.ignored = b.ignored
	return s
}

type schemaBuilder struct {
	built   map[reflect.Type]*schema
	tagged  []taggedField
	ignored []ignoredCheck
}

type taggedField struct {
	*field
	where, text string
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func (b *schemaBuilder) build(t reflect.Type) *schema {
	if s := b.built[t]; s != nil {
		return s
	}
	s := &schema{typ: t, form: formOf(t)}
	b.built[t] = s
	s.opaque = writesOtherForm(t, s.form)
	s.nullable = slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, t.Kind())
	switch s.form {
	case anyForm:
		s.nullable = s.nullable || representsNull(t)
	case textForm:
		s.nullable = false
	case pointerForm, listForm:
		s.elem = b.build(t.Elem())
	case mapForm:
		s.elem, s.keys = b.build(t.Elem()), listedValues(t.Key())
	case structForm:
		b.addFields(s)
	default:
	}
	s.enum = enumOf(t)
	if s.enum == nil && (s.form == anyForm || s.form == textForm) {
		b.ignoreWithin(t)
	}
	return s
}

func formOf(t reflect.Type) form {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return pointerForm
	case t == reflect.TypeFor[time.Time]():
		return textForm
	case t == reflect.TypeFor[json.Number]():
		return numberForm
	case implements[json.Unmarshaler](t):
		return anyForm
	case implements[encoding.TextUnmarshaler](t):
		return textForm
	case kind == reflect.Bool:
		return boolForm
	case kind >= reflect.Int && kind <= reflect.Uintptr:
		return integerForm
	case kind == reflect.Float32 || kind == reflect.Float64:
		return numberForm
	case kind == reflect.String:
		return stringForm
	case writesBase64(t) && formOf(t.Elem()) == integerForm && listedValues(t.Elem()) == nil:
		return bytesForm
	case kind == reflect.Slice || kind == reflect.Array:
		return listForm
	case kind == reflect.Map:
		return mapForm
	case kind == reflect.Struct:
		return structForm
	}
	return anyForm
}

// writesBase64 reports whether package json takes a type for a slice of bytes.
func writesBase64(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !writesOtherForm(t.Elem(), integerForm)
}

func writesOtherForm(t reflect.Type, read form) bool {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return false
	case implements[json.Marshaler](t):
		return true
	case implements[encoding.TextMarshaler](t):
		return read != textForm && read != stringForm
	}
	return read == listForm && writesBase64(t) || read == textForm && t.Kind() != reflect.String
}

// representsNull reports whether a type with UnmarshalJSON has a value for null, as an optional value has.
// Most such types, like decimals, take null for their zero value.
func representsNull(t reflect.Type) bool {
	defer func() { _ = recover() }() // of a method that does not expect null; the result is then false
	v := reflect.New(t)
	if json.Unmarshal([]byte("null"), v.Interface()) != nil {
		return false
	}
	if !implements[json.Marshaler](t) {
		return !v.Elem().IsZero()
	}
	data, err := json.Marshal(v.Interface())
	return err == nil && string(data) == "null"
}

func (b *schemaBuilder) addFields(s *schema) {
	s.byName = map[string]*field{}
	for _, member := range jsonFields(s.typ) {
		f := &field{name: member.name, schema: b.build(member.Type), required: !member.optional}
		if member.quoted {
			f.schema = b.quoted(member.Type)
		}
		if text := member.Tag.Get("jsonschema"); text != "" {
			b.tagged = append(b.tagged, taggedField{f, s.typ.Name() + "." + member.Name, text})
		}
		s.fields = append(s.fields, f)
		s.byName[f.name] = f
	}
}

// quoted describes a field with the option "string", which only scalars obey.
func (b *schemaBuilder) quoted(t reflect.Type) *schema {
	target := t
	if t.Kind() == reflect.Pointer {
		target = t.Elem()
	}
	s := b.build(target)
	if !slices.Contains([]form{boolForm, integerForm, numberForm, stringForm}, s.form) {
		return b.build(t)
	}
	return &schema{typ: reflect.TypeFor[string](), form: quotedForm, nullable: target != t, elem: s}
}

// readTags needs the complete schemas, because a keyword's meaning depends on the field's type.
func (b *schemaBuilder) readTags() {
	for _, f := range b.tagged {
		var ignored []error
		f.tag, ignored = parseTag(f.text, f.schema)
		f.required = f.required || f.tag.required
		for _, err := range ignored {
			b.ignored = append(b.ignored, ignoredCheck{f.where, err.Error()})
		}
	}
}

// ignoreWithin notes the keywords and enums at any depth of a type that decodes itself, whose JSON
// may have any shape. Unexported fields count, because an optional value keeps its content in one.
func (b *schemaBuilder) ignoreWithin(outer reflect.Type) {
	note := func(where, check string) {
		b.ignored = append(b.ignored, ignoredCheck{where, fmt.Sprintf("%s: it is within %v, which decodes itself", check, outer)})
	}
	types := []reflect.Type{outer}
	for i := 0; i < len(types); i++ {
		t := types[i]
		if t != outer && listedValues(t) != nil {
			note(t.Name()+".Enum", "its values")
		}
		var parts []reflect.Type
		switch t.Kind() {
		case reflect.Map:
			parts = append(parts, t.Key(), t.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			parts = append(parts, t.Elem())
		case reflect.Struct:
			for f := range t.Fields() {
				parts = append(parts, f.Type)
				if text := f.Tag.Get("jsonschema"); declaresCheck(text) {
					note(t.Name()+"."+f.Name, text)
				}
			}
		default:
		}
		for _, part := range parts {
			if !slices.Contains(types, part) {
				types = append(types, part)
			}
		}
	}
}

// validName is the syntax of a name in a json tag. Package json ignores any other.
var validName = regexp.MustCompile(`^[\pL\p{Nd}!#$%&()*+\-./:;<=>?@\[\]^_{|}~ ]*$`)

// A member is a struct field that package json may encode.
type member struct {
	reflect.StructField
	name                     string
	depth                    int // of embedding
	tagged, optional, quoted bool
}

// jsonFields returns the encoded fields of a struct. Of those with one name, package json takes the least
// nested, or else the only one that a tag names, or else none.
func jsonFields(t reflect.Type) (visible []member) {
	all := membersOf(t, nil)
	for i, m := range all {
		hidden := false
		for j, o := range all {
			hidden = hidden || i != j && o.name == m.name && (o.depth < m.depth || o.depth == m.depth && (o.tagged || !m.tagged))
		}
		if !hidden {
			visible = append(visible, m)
		}
	}
	return visible
}

// membersOf includes the fields of embedded structs. within are the structs that embed t.
func membersOf(t reflect.Type, within []reflect.Type) (all []member) {
	for f := range t.Fields() {
		target, text := f.Type, f.Tag.Get("json")
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		options := strings.Split(text, ",")
		name, options := options[0], options[1:]
		if !validName.MatchString(name) {
			name = ""
		}
		switch embedded := f.Anonymous && target.Kind() == reflect.Struct; {
		case text == "-" || !f.IsExported() && !embedded || name == "" && embedded && slices.Contains(within, target):
		case name == "" && embedded:
			for _, inner := range membersOf(target, append(within, t)) {
				inner.optional = inner.optional || target != f.Type // a nil pointer has no fields
				all = append(all, inner)
			}
		default:
			m := member{StructField: f, name: cmp.Or(name, f.Name), depth: len(within), tagged: name != "", quoted: slices.Contains(options, "string")}
			m.optional = slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")
			all = append(all, m)
		}
	}
	return all
}
