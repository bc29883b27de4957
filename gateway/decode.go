package gateway

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/wire"
)

// readBody returns the request's content, decompressed.
func (x *exchange) readBody() ([]byte, error) {
	body, err := x.readRawBody()
	if err != nil || len(body) == 0 {
		return nil, err
	}
	decoded := int64(len(body)) != x.r.ContentLength // perhaps by a middleware that has left the headers
	switch coding := strings.ToLower(strings.Join(x.r.Header["Content-Encoding"], ", ")); {
	case coding == "" && bytes.HasPrefix(body, gzipMagic):
		return nil, x.unsupportedCoding("the body is compressed, but the header Content-Encoding: gzip is missing")
	case coding == "" || coding == "identity" || coding == "utf-8": // some clients name the character set here
		return body, nil
	case decoded && json.Valid(body):
		return body, nil
	case coding == "gzip" || coding == "x-gzip":
		return gunzip(body, x.api.MaxBody)
	default:
		return nil, x.unsupportedCoding(fmt.Sprintf("the Content-Encoding %.80q is not supported; use gzip or none", coding))
	}
}

var gzipMagic, byteOrderMark = []byte{0x1f, 0x8b}, []byte("\uFEFF")

func (x *exchange) unsupportedCoding(detail string) error {
	x.w.Header().Set("Accept-Encoding", "gzip")
	return &problem{Status: http.StatusUnsupportedMediaType, Code: "unsupported-encoding", Detail: detail}
}

func gunzip(compressed []byte, limit int64) (body []byte, err error) {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err == nil {
		body, err = io.ReadAll(http.MaxBytesReader(nil, r, limit))
	}
	if _, isLarge := errors.AsType[*http.MaxBytesError](err); isLarge {
		return nil, &problem{Status: http.StatusRequestEntityTooLarge, Code: "too-large", Detail: fmt.Sprintf("the decompressed body exceeds %d bytes", limit)}
	} else if err != nil {
		return nil, invalid("the body is not valid gzip: %v", err)
	}
	return body, nil
}

func (x *exchange) readRawBody() (body []byte, err error) {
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
func decode(data []byte, s *schema, arg any) (err error) {
	defer func() {
		if p := recover(); p != nil { // in Validate, or in a type's own decoder; the client gets 500
			err = fmt.Errorf("%w: the check of %v has panicked: %v\n%s", wire.ErrUndecodable, s.typ, p, debug.Stack())
		}
	}()
	data = bytes.TrimPrefix(data, byteOrderMark)
	if len(bytes.TrimSpace(data)) == 0 {
		if s.form != structForm {
			return invalid("the body is empty; it must be a JSON %s", cmp.Or(s.form.jsonType(), "value"))
		}
		data = []byte("{}")
	}
	if at := strictjson.InvalidText(data); at >= 0 {
		return invalid("at byte %d: invalid UTF-8, or an unpaired surrogate", at+1)
	}
	if !json.Valid(data) {
		return syntaxProblem(data)
	}
	var integers []replacement
	if err := (checker{lenient: s.lenient, inexact: s.inexact, integers: &integers}).check(data, s); err != nil {
		return err
	}
	data = replace(data, integers)
	if err := json.Unmarshal(data, arg); err != nil { // it does not say where a type's own decoder has failed
		return cmp.Or[error](checker{lenient: s.lenient, locate: true}.check(data, s), invalid("%.200v", err))
	}
	return validate(arg)
}

// syntaxProblem takes invalid JSON.
func syntaxProblem(data []byte) *problem {
	syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(any))) // Unmarshal begins with the same check
	return invalid("at byte %d: invalid JSON: %v", syntax.Offset, syntax)
}

func validate(arg any) error {
	type validator interface{ Validate() error }
	v, ok := arg.(validator)
	if target := reflect.ValueOf(arg).Elem(); !ok && (target.Kind() == reflect.Pointer || target.Kind() == reflect.Interface) {
		v, ok = target.Interface().(validator) // the schema has refused null
	}
	if ok {
		if err := v.Validate(); err != nil {
			return &problem{Status: http.StatusUnprocessableEntity, Code: "rejected", Detail: err.Error(), Causes: causesOf(err)}
		}
	}
	return nil
}

// maxCauses bounds the errors that causesOf looks at.
const maxCauses = 64

// causesOf returns the texts of the errors that err wraps. It leaves out those that err's own text hides.
func causesOf(err error) (texts []string) {
	whole, all := err.Error(), []error{err}
	for i := 0; i < min(len(all), maxCauses); i++ {
		if all[i] == nil {
			continue
		}
		if joined, ok := all[i].(interface{ Unwrap() []error }); ok {
			all = append(all, joined.Unwrap()...)
		} else if inner := errors.Unwrap(all[i]); inner != nil {
			all = append(all, inner)
		}
		if text := all[i].Error(); text != whole && strings.Contains(whole, text) && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return texts
}

// fitsQuery reports whether a schema is of a struct of scalars.
func fitsQuery(s *schema) bool {
	return s.form == structForm && !slices.ContainsFunc(s.fields, func(f *field) bool { return !isScalar(f.schema) })
}

func isScalar(s *schema) bool {
	return !slices.Contains([]form{anyForm, listForm, mapForm, structForm}, s.target().form)
}

// scalarJSON returns the JSON for which the text of a wildcard stands. Text that does not fit becomes a string, which decode refuses.
func scalarJSON(text string, s *schema) json.RawMessage {
	if s.target().form.jsonType() != "string" && json.Valid([]byte(text)) && parse([]byte(text)) != nil {
		return json.RawMessage(text)
	}
	quoted, _ := json.Marshal(text) // a string always has a JSON form
	return quoted
}

// queryAsJSON returns the parameters that a schema names as an object. The others may be a middleware's.
func queryAsJSON(query string, s *schema) ([]byte, error) {
	if len(s.fields) == 0 {
		return nil, nil
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, invalid("the query is invalid: %.200v", err)
	}
	object := map[string]any{}
	for _, f := range s.fields {
		name := f.name
		switch text := values.Get(name); {
		case !values.Has(name):
		case len(values[name]) > 1 || !utf8.ValidString(text):
			return nil, invalid("the parameter %q is repeated, or not UTF-8", name)
		case f.schema.target().form.jsonType() != "string" && json.Valid([]byte(text)):
			object[name] = json.RawMessage(text)
		default:
			object[name] = text
		}
	}
	return json.Marshal(object)
}
