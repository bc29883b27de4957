package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/operations/strictjson"
)

// maxCallID is the size limit of a call's id as JSON, in bytes.
const maxCallID = 255

var resetFrame, emptyFrame = []byte(`{"reset":true}`), []byte(`{}`)

// chainsFrame tells a client with a session that it may send chained calls and empty frames.
var chainsFrame = []byte(`{"chains":true}`)

// skippedProblem answers a chained call that did not run. Only the failure before it is counted.
var skippedProblem = []byte(`{"title":"Service Unavailable","status":503,"code":"skipped","detail":"an earlier call must be retried first"}`)

// A callFrame is what a client sends.
type callFrame struct {
	id, arg   []byte // JSON, or nil
	call, key string
	repeat    bool // an earlier attempt may have taken effect
	chained   bool // it must not overtake an earlier call that has to be retried
	unordered bool // it is not skipped, and neither begins nor ends the skipping

	inexact []json.Number // the numbers in arg that the client may have rounded
}

// decodeCall returns the id also with an error, if the frame is an object that has a valid one.
func decodeCall(data []byte) (f callFrame, err error) {
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if !json.Valid(data) {
		return f, syntaxProblem(data)
	}
	tokens := json.NewDecoder(bytes.NewReader(data))
	first, _ := tokens.Token() // the decoder cannot fail within a valid object
	if first != json.Delim('{') {
		return f, invalid(`a frame must be one JSON object, such as {"id":1,"call":"name","arg":{}}`)
	}
	var seen []string
	for tokens.More() {
		var value json.RawMessage
		token, _ := tokens.Token()
		_ = tokens.Decode(&value)
		name, _ := token.(string)
		switch {
		case slices.Contains(seen, name):
			err = cmp.Or[error](err, invalid("the field %.80q is repeated", name))
		case err == nil || name == "id":
			seen = append(seen, name)
			err = cmp.Or(err, f.set(name, value))
		}
	}
	if err == nil && f.call == "" {
		err = invalid(`the field "call" must name a method or a view`)
	}
	return f, err
}

func (f *callFrame) set(name string, value []byte) error {
	switch {
	case name == "arg":
		f.arg = value
	case name == "call":
		f.call = stringOf(value)
	case !slices.Contains([]string{"id", "key", "repeat", "chained", "unordered", "inexact"}, name):
		return invalid("unknown field %.80q; a frame has id, call, arg, key, repeat, chained, unordered and inexact", name)
	case string(value) == "null":
	case name == "repeat":
		return decodeFlag(name, value, &f.repeat)
	case name == "chained":
		return decodeFlag(name, value, &f.chained)
	case name == "unordered":
		return decodeFlag(name, value, &f.unordered)
	case name == "inexact":
		if err := json.Unmarshal(value, &f.inexact); err != nil {
			return invalid(`the field "inexact" must be a list of numbers`)
		}
	case name == "key":
		f.key = stringOf(value)
		// As in a header: the stored keys of callers begin with a control character.
		if f.key == "" || len(f.key) > maxKey || strings.ContainsFunc(f.key, unicode.IsControl) {
			return invalid(`the field "key" must be a string of 1 to %d bytes without control characters`, maxKey)
		}
	case len(value) > maxCallID || bytes.ContainsAny(value[:1], "{[tf") || strictjson.InvalidText(value) >= 0:
		return invalid(`the field "id" must be a number or a string of at most %d bytes`, maxCallID)
	default:
		f.id = value
	}
	return nil
}

func decodeFlag(name string, value []byte, flag *bool) error {
	if err := json.Unmarshal(value, flag); err != nil {
		return invalid("the field %q must be true or false", name)
	}
	return nil
}

// stringOf returns "" unless the JSON value is a string of valid text.
func stringOf(value []byte) (text string) {
	if strictjson.InvalidText(value) < 0 {
		_ = json.Unmarshal(value, &text)
	}
	return text
}

// decodeArg checks the argument as a request's body is checked.
func (f *callFrame) decodeArg(s *schema, into any) error {
	if f.arg == nil && s.form != structForm {
		return invalid(`the field "arg" is missing; it must be a JSON %s`, cmp.Or(s.form.jsonType(), "value"))
	}
	if string(f.arg) == "null" && s.form == structForm { // for a list or a map it is a value
		return decode(nil, s, into)
	}
	if len(f.inexact) > 0 {
		s = new(*s)
		s.inexact = map[json.Number]bool{}
		for _, number := range f.inexact {
			s.inexact[number] = true
		}
	}
	return decode(f.arg, s, into)
}

// answerFrame takes the id, which may be nil, and the value as JSON.
func answerFrame(id []byte, field string, value []byte) []byte {
	if id == nil {
		return validText(fmt.Appendf(nil, `{%q:%s}`, field, value))
	}
	return validText(fmt.Appendf(nil, `{"id":%s,%q:%s}`, id, field, value))
}

// valueFrame encodes a push or a view.
func valueFrame(kind, name string, value any) ([]byte, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	quoted, _ := json.Marshal(name) // a string
	return validText(fmt.Appendf(nil, `{%q:%s,"value":%s}`, kind, quoted, data)), nil
}

// validText repairs the output of a type's own MarshalJSON, because a browser closes a socket on invalid UTF-8.
func validText(frame []byte) []byte {
	if utf8.Valid(frame) {
		return frame
	}
	return bytes.ToValidUTF8(frame, []byte("\uFFFD"))
}
