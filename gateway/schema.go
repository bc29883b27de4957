package gateway

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
)

// argumentSchema describes a pointer as its target, so that null cannot become a nil argument.
func argumentSchema(t reflect.Type) *jsonschema.Schema {
	if t.Kind() == reflect.Pointer {
		return schemaOf(t.Elem())
	}
	return schemaOf(t)
}

// schemaOf describes the JSON form of a type.
func schemaOf(t reflect.Type) *jsonschema.Schema {
	d := describer{overrides: map[reflect.Type]*jsonschema.Schema{}, open: map[reflect.Type]bool{}}
	d.visit(t)
	return d.infer(t)
}

// A describer corrects package jsonschema where it differs from package json or fails: for bytes, nil
// maps, maps with integer keys, types with their own encoding, some tags, and recursive types.
type describer struct {
	overrides map[reflect.Type]*jsonschema.Schema
	open      map[reflect.Type]bool // being visited
}

// anything lists all types, because package jsonschema adds "null" to the list for a pointer.
func anything() *jsonschema.Schema {
	return &jsonschema.Schema{Types: []string{"null", "boolean", "number", "string", "array", "object"}}
}

func (d describer) infer(t reflect.Type) *jsonschema.Schema {
	s, err := jsonschema.ForType(t, &jsonschema.ForOptions{TypeSchemas: d.overrides})
	if err != nil {
		return anything()
	}
	return s
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func (d describer) visit(t reflect.Type) {
	if d.open[t] && t.Name() != "" { // every cycle has a named type
		d.overrides[t] = anything() // for the nested occurrences
	}
	if d.overrides[t] != nil {
		return
	}
	d.open[t] = true
	defer delete(d.open, t)
	if s := d.correct(t); s != nil {
		d.overrides[t] = s
	}
}

// correct returns a type's schema, or nil if package jsonschema gets it right.
func (d describer) correct(t reflect.Type) *jsonschema.Schema {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return &jsonschema.Schema{Type: "string", Format: "date-time"}
	case t == reflect.TypeFor[json.Number]():
		return &jsonschema.Schema{Type: "number"}
	case implements[json.Marshaler](t) || implements[json.Unmarshaler](t):
		return anything()
	case implements[encoding.TextMarshaler](t) || implements[encoding.TextUnmarshaler](t):
		return &jsonschema.Schema{Type: "string"}
	case kind == reflect.Int || kind == reflect.Int64:
		return &jsonschema.Schema{Type: "integer", Format: "int64"}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &jsonschema.Schema{Types: []string{"null", "string"}, ContentEncoding: "base64"}
	case kind == reflect.Map:
		d.visit(t.Elem())
		return &jsonschema.Schema{Types: []string{"null", "object"}, AdditionalProperties: d.infer(t.Elem())}
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array:
		d.visit(t.Elem())
	case kind == reflect.Struct:
		return d.correctStruct(t)
	}
	return nil
}

// correctStruct has package jsonschema describe an unnamed struct with the fields that package json sees.
// That also describes the outermost level of a recursive type.
func (d describer) correctStruct(t reflect.Type) *jsonschema.Schema {
	var fields []reflect.StructField
	for _, f := range jsonFields(t, nil) {
		d.visit(f.Type)
		f.Name, f.Anonymous, f.PkgPath = "F"+strconv.Itoa(len(fields)), false, ""
		fields = append(fields, f)
	}
	return d.infer(reflect.StructOf(fields))
}

// jsonFields returns the encoded fields of a struct, each with its name in its tag. within are the structs
// that embed it.
func jsonFields(t reflect.Type, within []reflect.Type) (own []reflect.StructField) {
	var promoted []reflect.StructField
	for f := range t.Fields() {
		target, tag := f.Type, f.Tag.Get("json")
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		name, options, _ := strings.Cut(tag, ",")
		switch embedded := f.Anonymous && target.Kind() == reflect.Struct; {
		case tag == "-" || !f.IsExported() && !embedded || name == "" && embedded && slices.Contains(within, target):
		case name == "" && embedded:
			for _, inner := range jsonFields(target, append(within, t)) {
				if target != f.Type { // a nil pointer has no fields
					inner = retag(inner, nameOf(inner), "omitempty")
				}
				promoted = append(promoted, inner)
			}
		default:
			if quotable := target.Kind() <= reflect.Float64; quotable && slices.Contains(strings.Split(options, ","), "string") {
				if f.Type = reflect.TypeFor[string](); target != t.Field(f.Index[0]).Type {
					f.Type = reflect.TypeFor[*string]()
				}
			}
			if name == "" {
				name = f.Name
			}
			own = append(own, retag(f, name, options))
		}
	}
	for _, f := range promoted {
		if !slices.ContainsFunc(own, func(o reflect.StructField) bool { return nameOf(o) == nameOf(f) }) {
			own = append(own, f)
		}
	}
	return own
}

func nameOf(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// retag puts a json tag before the field's own, which Tag.Get then does not see.
func retag(f reflect.StructField, name, options string) reflect.StructField {
	f.Tag = reflect.StructTag(`json:"`+name+","+options+`" `) + f.Tag
	return f
}

func typesOf(s *jsonschema.Schema) []string {
	if s.Type != "" {
		return []string{s.Type}
	}
	return s.Types
}

// isStruct reports whether a schema allows only the fields that it names.
func isStruct(s *jsonschema.Schema) bool {
	return s.AdditionalProperties != nil && s.AdditionalProperties.Not != nil
}
