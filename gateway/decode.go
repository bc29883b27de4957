package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/troupe-go/troupe/internal/strictjson"
)

func (x *exchange) readBody() (body []byte, err error) {
	limit := x.api.MaxBody
	if x.r.ContentLength <= limit && x.r.Body != nil && x.r.Body != http.NoBody {
		_ = http.NewResponseController(x.w).SetReadDeadline(time.Now().Add(x.api.Timeout)) // net/http lifts it at the body's end
		body, err = io.ReadAll(http.MaxBytesReader(x.w, x.r.Body, limit))
	}
	large, isLarge := errors.AsType[*http.MaxBytesError](err)
	if isLarge {
		limit = large.Limit // a middleware may have a lower one
	}
	switch {
	case isLarge || x.r.ContentLength > limit:
		return nil, &problem{Status: http.StatusRequestEntityTooLarge, Code: "too-large", Detail: fmt.Sprintf("the body exceeds %d bytes", limit)}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, &problem{Status: http.StatusRequestTimeout, Code: "slow-body", Detail: "the body did not arrive in time"}
	case err != nil:
		return nil, invalid("the body is incomplete")
	}
	return body, nil
}

// decode reads JSON into what arg points to, and validates that. It refuses what package json would
// silently change or drop: invalid text, repeated and misspelt names, missing fields and misplaced nulls.
// It may overwrite data.
func decode(data []byte, schema *jsonschema.Schema, arg any) error {
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if len(bytes.TrimSpace(data)) == 0 {
		if schema.Type != "object" {
			return invalid("the body is empty; it must be JSON of type %s", strings.Join(typesOf(schema), " or "))
		}
		data = []byte("{}")
	}
	if at := strictjson.InvalidText(data); at >= 0 {
		return invalid("at byte %d: invalid UTF-8, or an unpaired surrogate", at+1)
	}
	if !json.Valid(data) {
		syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(any))) // Unmarshal begins with the same check
		return invalid("at byte %d: invalid JSON: %v", syntax.Offset, syntax)
	}
	tokens := json.NewDecoder(bytes.NewReader(data))
	tokens.UseNumber()
	if err := (&checker{data: data, tokens: tokens}).value(schema); err != nil {
		return err
	}
	values := json.NewDecoder(bytes.NewReader(data))
	values.DisallowUnknownFields() // the schema leaves the nested levels of a recursive type open
	err := values.Decode(arg)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return invalid("at byte %d: %.80s does not fit the type %s", mismatch.Offset, mismatch.Value, mismatch.Type.Kind())
	} else if err != nil {
		return invalid("%.200v", err) // of a type's own decoder, such as that of time.Time
	}
	return validate(arg)
}

func validate(arg any) error {
	type validator interface{ Validate() error }
	v, ok := arg.(validator)
	if target := reflect.ValueOf(arg).Elem(); !ok && (target.Kind() == reflect.Pointer || target.Kind() == reflect.Interface) {
		v, ok = target.Interface().(validator) // the schema has refused null
	}
	if ok {
		if err := v.Validate(); err != nil {
			return &problem{Status: http.StatusUnprocessableEntity, Code: "rejected", Detail: err.Error()}
		}
	}
	return nil
}

// maxDepth bounds the recursion in a value of any shape, such as a json.RawMessage.
const maxDepth = 100

// A checker compares valid JSON with a schema. A nil schema allows any value.
type checker struct {
	data   []byte
	tokens *json.Decoder
	at     []string // the names and indexes that lead to the current value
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

func (c *checker) value(s *jsonschema.Schema) error {
	token, err := c.tokens.Token()
	if err != nil || len(c.at) > maxDepth {
		return c.refuse("nested more than %d deep", maxDepth) // the syntax is valid
	}
	if s == nil {
		s = new(jsonschema.Schema)
	}
	got, allowed := typeOf(token), typesOf(s)
	if got == "number" && slices.Contains(allowed, "integer") && c.dropZeroFraction(string(token.(json.Number))) {
		got = "integer"
	}
	if len(allowed) > 0 && !slices.Contains(allowed, got) && (got != "integer" || !slices.Contains(allowed, "number")) {
		return c.refuse("expected %s, not %s", strings.Join(allowed, " or "), got)
	}
	switch got {
	case "object":
		return c.object(s)
	case "array":
		return c.array(s)
	}
	return nil
}

// dropZeroFraction replaces the .0 of the number just read by spaces, if it has one. JSON Schema counts 5.0 as
// an integer, but package json refuses it.
func (c *checker) dropZeroFraction(number string) bool {
	_, fraction, found := strings.Cut(number, ".")
	if !found || strings.Trim(fraction, "0") != "" {
		return false
	}
	end, n := int(c.tokens.InputOffset()), len(fraction)+1
	copy(c.data[end-n:end], strings.Repeat(" ", n))
	return true
}

func (c *checker) child(name string, s *jsonschema.Schema) error {
	c.at = append(c.at, name)
	err := c.value(s)
	c.at = c.at[:len(c.at)-1]
	return err
}

func (c *checker) object(s *jsonschema.Schema) error {
	seen := map[string]bool{}
	for c.tokens.More() {
		token, _ := c.tokens.Token() // the syntax is valid
		name, _ := token.(string)
		field, declared := s.Properties[name]
		switch {
		case seen[name]:
			return c.refuse("the field %.80q is repeated", name)
		case !declared && isStruct(s):
			return c.refuse("unknown field %.80q; the fields are %q", name, s.PropertyOrder)
		case !declared:
			field = s.AdditionalProperties
		}
		seen[name] = true
		if err := c.child(name, field); err != nil {
			return err
		}
	}
	for _, name := range s.Required {
		if !seen[name] {
			return c.refuse("the field %q is missing", name)
		}
	}
	_, err := c.tokens.Token()
	return err
}

func (c *checker) array(s *jsonschema.Schema) error {
	n := 0
	for ; c.tokens.More(); n++ {
		if err := c.child(strconv.Itoa(n), s.Items); err != nil {
			return err
		}
	}
	if s.MaxItems != nil && n != *s.MaxItems {
		return c.refuse("expected %d items, not %d", *s.MaxItems, n)
	}
	_, err := c.tokens.Token()
	return err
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

// fitsQuery reports whether a schema is of a struct of scalars.
func fitsQuery(s *jsonschema.Schema) bool {
	for _, field := range s.Properties {
		if types := typesOf(field); slices.Contains(types, "object") || slices.Contains(types, "array") {
			return false
		}
	}
	return isStruct(s)
}

// queryAsJSON returns the parameters that a schema names as an object. The others may be a middleware's.
func queryAsJSON(query string, s *jsonschema.Schema) ([]byte, error) {
	if len(s.Properties) == 0 {
		return nil, nil
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, invalid("the query is invalid: %.200v", err)
	}
	object := map[string]any{}
	for name, field := range s.Properties {
		switch text := values.Get(name); {
		case !values.Has(name):
		case len(values[name]) > 1 || !utf8.ValidString(text):
			return nil, invalid("the parameter %q is repeated, or not UTF-8", name)
		case !slices.Contains(typesOf(field), "string") && json.Valid([]byte(text)):
			object[name] = json.RawMessage(text)
		default:
			object[name] = text
		}
	}
	return json.Marshal(object)
}
