package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxDepth bounds the recursion in a value of any shape, such as a json.RawMessage.
const maxDepth = 100

// anything is the schema of the parts of such a value.
var anything = &schema{typ: reflect.TypeFor[any](), nullable: true}

// A checker compares valid JSON with a schema. It changes the data where package json would misread it.
type checker struct {
	data    []byte
	tokens  tokenizer
	at      []string // the names and indexes that lead to the current value
	lenient bool     // unknown fields are ignored
	locate  bool     // decode each leaf, to find the one that package json has refused

	inexact  map[json.Number]bool // the numbers that the client may have rounded
	integers *[]replacement       // of those with an exponent; if it is nil, they are refused
}

// A replacement is the text for a range of the data.
type replacement struct {
	from, to int
	text     string
}

// replace applies replacements that are in ascending order.
func replace(data []byte, all []replacement) []byte {
	if len(all) == 0 {
		return data
	}
	var changed []byte
	done := 0
	for _, r := range all {
		changed = append(append(changed, data[done:r.from]...), r.text...)
		done = r.to
	}
	return append(changed, data[done:]...)
}

func (c checker) check(data []byte, s *schema) error {
	c.data, c.tokens = data, tokenizer{data: data}
	_, err := c.value(s, false)
	return err
}

func (c *checker) refuse(format string, args ...any) error {
	pointer := ""
	for _, name := range c.at {
		pointer += "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(name)
	}
	if pointer == "" {
		return invalid(format, args...)
	}
	return invalid("at %.200s: %s", pointer, fmt.Sprintf(format, args...))
}

// since returns the name or value that was read after an offset.
func (c *checker) since(offset int) []byte {
	return bytes.TrimLeft(c.data[offset:c.tokens.offset], " \t\r\n,:")
}

// value checks the next value and returns its JSON, or nil for null. optional says that it is a field that may be absent.
func (c *checker) value(s *schema, optional bool) ([]byte, error) {
	from := c.tokens.offset
	token := c.tokens.next()
	if len(c.at) > maxDepth {
		return nil, c.refuse("nested more than %d deep", maxDepth)
	}
	if token == nil {
		return nil, c.null(s, optional)
	}
	s = s.target()
	if text, is := token.(string); is && s.form == listForm && writesBase64(s.typ) {
		return c.packedList(text, s)
	}
	if err := c.content(token, s); err != nil {
		return nil, err
	}
	data := c.since(from)
	if s.enum != nil {
		if err := checkEnum(s.enum, parse(data)); err != nil {
			return nil, c.refuse("%v", err)
		}
	}
	if c.locate && s.elem == nil && s.form != structForm && s != anything {
		return data, c.decodeLeaf(data, s.typ)
	}
	return data, nil
}

func (c *checker) null(s *schema, optional bool) error {
	switch {
	case s.nullable || optional && s.form == anyForm:
		return nil
	case s.form == anyForm:
		return c.refuse("expected a value, not null")
	}
	return c.refuse("expected %s, not null", s.form.jsonType())
}

// content checks a value that begins with token.
func (c *checker) content(token json.Token, s *schema) error {
	if number, is := token.(json.Number); is && c.inexact[number] && mayHoldInteger(s) {
		detail := c.refuse("the number %.40s may have been rounded: pass a BigInt in JavaScript, or an int64, uint64 or json.Number in Go", number)
		return &problem{Status: http.StatusBadRequest, Code: "inexact", Detail: detail.Error()}
	}
	got, want := typeOf(token), s.form.jsonType()
	if got == "number" && want == "integer" {
		got = c.makeInteger(string(token.(json.Number)))
	}
	switch {
	case want != "" && got != want && (got != "integer" || want != "number"):
		return c.refuse("expected %s, not %s", want, got)
	case got == "object":
		return c.object(s)
	case got == "array":
		return c.array(s)
	case s.form == quotedForm:
		return c.quoted(token.(string), s.elem)
	}
	return nil
}

// mayHoldInteger is also true for a type that decodes itself, such as big.Int, unless it is a float or raw JSON.
func mayHoldInteger(s *schema) bool {
	others := []reflect.Kind{reflect.Float32, reflect.Float64, reflect.Interface, reflect.Slice}
	return s.form == integerForm || s.form == anyForm && !slices.Contains(others, s.typ.Kind())
}

// packedList checks a list of 8-bit enums in base64, which is how package json, and so the Go client, encodes it.
// It returns the list as an array.
func (c *checker) packedList(text string, s *schema) ([]byte, error) {
	packed, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, c.refuse("expected array, not string")
	}
	items := make([]int, len(packed))
	for i, b := range packed {
		items[i] = int(b)
	}
	array, _ := json.Marshal(items) // numbers
	if err := (checker{locate: true}).check(array, s); err != nil {
		return nil, c.refuse("expected array, not string")
	}
	return array, nil
}

func (c *checker) quoted(text string, s *schema) error {
	if !json.Valid([]byte(text)) {
		return c.refuse("expected a quoted %s", s.form.jsonType())
	}
	return checker{at: c.at, locate: true}.check([]byte(text), s)
}

func (c *checker) decodeLeaf(data []byte, t reflect.Type) error {
	err := json.Unmarshal(data, reflect.New(t).Interface())
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return c.refuse("at byte %d: %.80s does not fit the type %s", c.tokens.offset, mismatch.Value, mismatch.Type.Kind())
	} else if err != nil && t == reflect.TypeFor[time.Time]() {
		return c.refuse("expected an RFC 3339 time, such as 2026-01-31T15:04:05Z: %.200v", err)
	} else if err != nil {
		return c.refuse("%.200v", err)
	}
	return nil
}

// makeInteger has the number just read written as an integer, if it is one, and returns its type.
func (c *checker) makeInteger(number string) string {
	if c.dropZeroFraction(number) {
		return "integer"
	}
	n, ok := exact(number)
	if !ok || !n.IsInt() || n.Num().BitLen() > 64 || c.integers == nil {
		return "number"
	}
	end := c.tokens.offset
	*c.integers = append(*c.integers, replacement{end - len(number), end, n.RatString()})
	return "integer"
}

// dropZeroFraction replaces the .0 of the number just read by spaces, if it has one. JSON Schema counts 5.0 as
// an integer, but package json refuses it.
func (c *checker) dropZeroFraction(number string) bool {
	_, fraction, found := strings.Cut(number, ".")
	if !found || strings.Trim(fraction, "0") != "" {
		return false
	}
	end, n := c.tokens.offset, len(fraction)+1
	copy(c.data[end-n:end], strings.Repeat(" ", n))
	return true
}

// child checks the next value as a field, an entry or an item.
func (c *checker) child(f field) error {
	c.at = append(c.at, f.name)
	defer func() { c.at = c.at[:len(c.at)-1] }()
	data, err := c.value(f.schema, !f.required)
	if err != nil || len(f.tag.rules) == 0 {
		return err
	}
	value := parse(data)
	if text, ok := value.(string); ok && f.schema.form == quotedForm {
		value = parse([]byte(text))
	}
	nullIsEmpty := f.required && (f.schema.form == listForm || f.schema.form == mapForm)
	if value == nil && !nullIsEmpty {
		return nil
	}
	for _, check := range f.tag.rules {
		if err := check(value); err != nil {
			return c.refuse("%v", err)
		}
	}
	return nil
}

func (c *checker) object(s *schema) error {
	seen := map[string]bool{}
	for c.tokens.more() {
		from := c.tokens.offset
		name, _ := c.tokens.next().(string)
		ignored := c.lenient && s.form == structForm && s.byName[name] == nil
		if seen[name] && !ignored {
			return c.refuse("the field %.80q is repeated", name)
		}
		seen[name] = true
		if err := c.member(s, name, c.since(from)); err != nil {
			return err
		}
	}
	for _, f := range s.fields {
		if f.required && !seen[f.name] {
			return c.refuse("the field %q is missing", f.name)
		}
	}
	c.tokens.next()
	return nil
}

// member checks the value that follows a name. key is that name in the data.
func (c *checker) member(s *schema, name string, key []byte) error {
	f := field{name: name, schema: anything, required: true}
	switch declared := s.byName[name]; {
	case declared != nil:
		f = *declared
	case s.form == mapForm:
		f.schema = s.elem
		if (c.locate || s.keys != nil) && !validKey(s, key) {
			return c.refuse("the key %.80q is not a valid %v", name, s.typ.Key().Name())
		}
	case s.form == structForm && c.lenient:
		// Package json would give "Amount" to the field "amount", unchecked. No field has a comma in its name.
		copy(key[1:len(key)-1], strings.Repeat(",", len(key)))
	case s.form == structForm:
		names := make([]string, len(s.fields))
		for i, f := range s.fields {
			names[i] = f.name
		}
		return c.refuse("unknown field %.80q; the fields are %q", name, names)
	}
	return c.child(f)
}

// validKey reports whether a name decodes as a map's key, and is listed if the key's type is an enum.
func validKey(s *schema, name []byte) bool {
	m := reflect.New(reflect.MapOf(s.typ.Key(), anything.typ))
	if json.Unmarshal(fmt.Appendf(nil, "{%s:null}", name), m.Interface()) != nil {
		return false
	}
	return s.keys == nil || slices.ContainsFunc(s.keys, m.Elem().MapKeys()[0].Equal)
}

func (c *checker) array(s *schema) error {
	item, n := anything, 0
	if s.form == listForm {
		item = s.elem
	}
	for ; c.tokens.more(); n++ {
		if err := c.child(field{name: strconv.Itoa(n), schema: item, required: true}); err != nil {
			return err
		}
	}
	if s.form == listForm && s.typ.Kind() == reflect.Array && n != s.typ.Len() {
		return c.refuse("expected %d items, not %d", s.typ.Len(), n)
	}
	c.tokens.next()
	return nil
}

func typeOf(token json.Token) string {
	switch t := token.(type) {
	case json.Delim:
		if t == '{' {
			return "object"
		}
		return "array"
	case json.Number:
		if strings.ContainsAny(string(t), ".eE") {
			return "number"
		}
		return "integer"
	case string:
		return "string"
	case bool:
		return "boolean"
	}
	return "null"
}
