// Package structure describes how a Go type is encoded as CBOR or JSON, and converts encoded values
// between versions of that type. Package wire builds the descriptions.
//
// Functions that take encoded data accept any bytes. They leave a part that does not fit the
// schema as it is.
package structure

import (
	"reflect"
	"slices"
	"strings"
)

// A Schema describes the encoding of one Go type. It is immutable. Its JSON form is stored.
type Schema struct {
	Codec Codec
	Root  *Type
	// Inner is set for an application's codec, and calls it. It returns the schema in the built-in codec which
	// that one wraps. If it wraps none, the schema is a guess.
	Inner func() (_ *Schema, builtIn bool) `json:"-"`
	// AsCBOR is set for an application's codec, and does not call it. It returns the schema in CBOR.
	AsCBOR func() *Schema `json:"-"`
	// AsJSON is like AsCBOR, and returns the schema in JSON.
	AsJSON func() *Schema `json:"-"`
	// Decode is set for an application's codec, and is its method of that name.
	Decode func(data []byte, into any) error `json:"-"`
	// EncodeExact is set for an application's codec, and encodes a value together with its empties.
	EncodeExact func(value any) ([]byte, error) `json:"-"`
	// Skipped decodes data with the codec, and returns the [Schema.UnknownValues] that the codec reports.
	Skipped func(data []byte, withHeld bool) ([]SkippedValue, error) `json:"-"`
	// HiddenInCBOR is set for CBOR, and for an application's codec, which may wrap it.
	HiddenInCBOR []HiddenField `json:"-"`
}

// A Codec is the name of a wire.Codec. The types of all but these two are opaque.
type Codec string

// The codecs whose data this package can read.
const (
	CBOR Codec = "cbor"
	JSON Codec = "json"
)

// A Kind is the structure of an encoded value.
type Kind string

// The kinds.
const (
	Leaf    Kind = ""        // a scalar, or a type with its own encoding
	Pointer Kind = "pointer" // Elem, or null
	List    Kind = "list"    // of Elem
	Map     Kind = "map"     // to Elem
	Struct  Kind = "struct"  // Fields by key
	Tuple   Kind = "tuple"   // Fields by position
)

// A Type is one node of a Schema.
type Type struct {
	Kind Kind `json:",omitempty"`
	// Name is the Go type of a struct or tuple. For other kinds it is the encoded form, such as
	// "int64" or "map[string]".
	Name   string  `json:",omitempty"`
	Elem   *Type   `json:",omitempty"`
	Fields []Field `json:",omitempty"` // in the order of their declaration
	// Holders says how often a struct embeds wire.Unknown, also through other structs.
	Holders int `json:"-"`
	// IsText means that a leaf, or a map's key, encodes itself as a string.
	IsText bool `json:"-"`
	// Outer is set in the leaf at which a recursive type contains itself, or a struct that is described elsewhere.
	Outer *Type `json:"-"`
}

// A Field is an encoded field of a struct.
type Field struct {
	Key     string
	IntKey  bool   `json:",omitempty"` // Key is encoded as a number
	Name    string // in Go
	JSONKey string `json:",omitempty"` // from a json tag that a cbor tag overrides
	Type    *Type
	Zero    []byte `json:",omitempty"` // the encoded zero value; nil if that is omitted or not encodable
	Needed  bool   `json:",omitempty"` // Zero decodes to more than the zero value, so it must be kept
	// ZeroVaries means that each encoding of the zero value differs, as with a type that encrypts itself.
	ZeroVaries bool `json:"-"`
}

// all yields t and every type below it.
func (t *Type) all(yield func(*Type) bool) { t.visit(yield) }

func (t *Type) visit(yield func(*Type) bool) bool {
	return t == nil || yield(t) && t.Elem.visit(yield) && !slices.ContainsFunc(t.Fields, func(f Field) bool { return !f.Type.visit(yield) })
}

func (t *Type) hasFields() bool {
	for t != nil && t.Elem != nil {
		t = t.Elem
	}
	return t != nil && (t.Kind == Struct || t.Kind == Tuple || t.Outer != nil)
}

// HasFields reports whether the type contains a struct that is not empty.
func (s *Schema) HasFields() bool {
	return !s.Root.visit(func(t *Type) bool { return len(t.Fields) == 0 })
}

// Equal reports whether two schemas describe the same encoding of the same Go types.
func (s *Schema) Equal(o *Schema) bool {
	return s.Codec == o.Codec && s.Inner == nil && o.Inner == nil && reflect.DeepEqual(s.Root, o.Root)
}

// answersTo reports whether key is what f would be called with other tags.
func (f *Field) answersTo(key string) bool {
	key = fold(key)
	return key != "" && (key == fold(f.Name) || key == fold(f.Key) || key == fold(f.JSONKey))
}

var separators = strings.NewReplacer("_", "", "-", "")

// fold makes OnHand, onHand and on_hand equal.
func fold(key string) string { return strings.ToLower(separators.Replace(key)) }
