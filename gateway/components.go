package gateway

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/troupe-go/troupe/entity"
)

// components are the named schemas of an OpenAPI document, one for each named Go type.
type components struct {
	named []*schema // in the order of their first use
	names map[reflect.Type]string
	// open has the types that may have more fields: those of results, which a later version may extend,
	// and those of bodies whose unknown fields are ignored.
	open map[reflect.Type]bool
}

func newComponents(routes []*route) *components {
	c := &components{open: map[reflect.Type]bool{}}
	c.collect(problemSchema, true)
	for _, r := range routes {
		for _, name := range r.fromPath {
			c.collect(r.pathField(name).schema, false)
		}
		if isRead(r) {
			for _, f := range r.argument.fields {
				c.collect(f.schema, false)
			}
		} else if hasBody(r) {
			c.collect(r.argument, r.argument.lenient)
		}
		if r.socket != nil {
			r.socket.collect(c)
		}
		c.collect(r.result, true)
		if r.result == nil {
			c.collect(noneSchema, true)
		}
	}
	c.names = uniqueNames(c.named)
	return c
}

var problemSchema, noneSchema = schemaOf(reflect.TypeFor[problem]()), schemaOf(reflect.TypeFor[entity.None]())

func (c *components) collect(s *schema, open bool) {
	if s == nil || s.opaque && s.enum == nil {
		return
	}
	wasOpen, seen := c.open[s.typ]
	if s.form == quotedForm || seen && (wasOpen || !open) {
		return
	}
	c.open[s.typ] = open
	if !seen && hasName(s) {
		c.named = append(c.named, s)
	}
	c.collect(s.elem, open)
	for _, f := range s.fields {
		c.collect(f.schema, open)
	}
}

// hasName reports whether a schema is a component. That of a type with its own encoding says too little.
func hasName(s *schema) bool {
	described := s.enum != nil || s.form != anyForm && s.form != textForm && s.form != pointerForm
	return s.typ == noneSchema.typ || described && s.typ.PkgPath() != "" && s.typ.PkgPath() != "encoding/json"
}

// uniqueNames names each type as Go does. Types with the same name get their package's in front, and then a number.
func uniqueNames(named []*schema) map[reflect.Type]string {
	count := map[string]int{}
	for _, s := range named {
		count[strings.ToLower(typeName(s.typ))]++
	}
	names, taken := map[reflect.Type]string{}, map[string]bool{}
	for _, s := range named {
		name := typeName(s.typ)
		if count[strings.ToLower(name)] > 1 && s.typ != problemSchema.typ && s.typ.Name() != "" {
			pkg, _, _ := strings.Cut(s.typ.String(), ".")
			name = identifier(pkg) + name
		}
		unique := name
		for n := 2; taken[strings.ToLower(unique)]; n++ {
			unique = name + strconv.Itoa(n)
		}
		names[s.typ], taken[strings.ToLower(unique)] = unique, true
	}
	return names
}

var qualifier = regexp.MustCompile(`[^\[\],* ]*\.|·\d+`)

// typeName makes PageItem of Page[example.com/shop.Item], and PageListItem of Page[[]example.com/shop.Item].
func typeName(t reflect.Type) string {
	if t == noneSchema.typ {
		return "Empty"
	}
	return cmp.Or(identifier(strings.ReplaceAll(qualifier.ReplaceAllString(t.Name(), ""), "[]", " list ")), "Type")
}

// identifier joins the words of a text, each with a capital. OpenAPI allows only ASCII in names.
func identifier(text string) (name string) {
	separates := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for word := range strings.FieldsFuncSeq(text, separates) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

func (c *components) describeAll() object {
	all := object{}
	for _, s := range c.named {
		all[c.names[s.typ]] = c.describe(s)
	}
	return all
}

// use returns a reference to a schema, or the schema if it has no name.
func (c *components) use(s *schema) object {
	if name := c.names[s.typ]; name != "" {
		return object{"$ref": "#/components/schemas/" + name}
	}
	return c.describe(s)
}

func (c *components) describe(s *schema) object {
	switch {
	case s.enum != nil:
		return describeEnum(s)
	case s.opaque || s.form == anyForm:
		return object{}
	case s.form == pointerForm:
		return orNull(c.use(s.target()))
	}
	o := object{"type": s.form.jsonType()}
	switch s.form {
	case structForm:
		c.describeFields(o, s)
	case mapForm:
		o["additionalProperties"] = c.use(s.elem)
	case listForm:
		o["items"] = c.use(s.elem)
		if s.typ.Kind() == reflect.Array {
			o["minItems"], o["maxItems"] = s.typ.Len(), s.typ.Len()
		}
	default:
		maps.Copy(o, formatOf(s))
	}
	if s.nullable {
		return orNull(o)
	}
	return o
}

func describeEnum(s *schema) object {
	o := object{"enum": s.enum}
	if !s.opaque && s.form != anyForm {
		o["type"] = s.form.jsonType()
	} else if !slices.ContainsFunc(s.enum, func(v any) bool { return reflect.TypeOf(v) != reflect.TypeFor[string]() }) {
		o["type"] = "string"
	}
	return o
}

func formatOf(s *schema) object {
	switch kind := s.typ.Kind(); {
	case s.typ == reflect.TypeFor[time.Time]():
		return object{"format": "date-time"}
	case s.form == textForm && s.typ.Name() == "UUID":
		return object{"format": "uuid"}
	case s.form == bytesForm:
		return object{"format": "byte", "contentEncoding": "base64"}
	case s.form == numberForm && kind == reflect.Float32:
		return object{"format": "float"}
	case s.form == numberForm && kind == reflect.Float64:
		return object{"format": "double"}
	case s.form == integerForm:
		return integerFormat(s.typ)
	}
	return nil
}

// integerFormat uses the two formats that all generators know.
func integerFormat(t reflect.Type) object {
	o, bits := object{"format": "int64"}, t.Bits()
	signed := t.Kind() <= reflect.Int64
	if bits < 32 || bits == 32 && signed {
		o["format"] = "int32"
	}
	switch {
	case !signed && bits == 64:
		o["format"], o["minimum"] = "uint64", 0
	case !signed:
		o["minimum"], o["maximum"] = 0, uint64(math.MaxUint64)>>(64-bits)
	case bits < 64:
		o["minimum"], o["maximum"] = int64(math.MinInt64)>>(64-bits), int64(math.MaxInt64)>>(64-bits)
	}
	return o
}

func orNull(o object) object {
	switch t := o["type"].(type) {
	case string:
		o["type"] = []string{t, "null"}
	case nil:
		if len(o) > 0 {
			return object{"anyOf": []object{o, {"type": "null"}}}
		}
	}
	return o
}

func (c *components) describeFields(o object, s *schema) {
	properties, required := object{}, []string(nil)
	for _, f := range s.fields {
		properties[f.name] = c.describeField(f, f.schema)
		if f.required {
			required = append(required, f.name)
		}
	}
	o["properties"] = properties
	if required != nil {
		o["required"] = required
	}
	if !c.open[s.typ] {
		o["additionalProperties"] = false
	}
}

// describeField adds a field's tag to its schema s.
func (c *components) describeField(f *field, s *schema) object {
	o := c.use(s)
	if len(f.tag.items) > 0 {
		o = c.describe(s.target())
		if items, ok := o["items"].(object); ok {
			addKeywords(items, f.tag.items)
		}
	}
	addKeywords(o, f.tag.keywords)
	return o
}

func addKeywords(o, keywords object) {
	maps.Copy(o, keywords)
	types, _ := o["type"].([]string)
	if values, ok := keywords["enum"].([]any); ok && (slices.Contains(types, "null") || o["anyOf"] != nil) {
		o["enum"] = append(slices.Clip(values), nil)
	}
}
