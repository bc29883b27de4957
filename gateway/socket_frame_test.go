package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"testing"
	"unicode/utf8"
)

// FuzzDecodeCall checks that package json reads an accepted frame alike, and that each frame can be answered.
func FuzzDecodeCall(f *testing.F) {
	for _, seed := range []string{
		`{"id":1,"call":"say","arg":"hi","key":"k"}`, "\uFEFF{ \"id\" : \"a\",\r\n\"call\":\"x\", \"arg\":{\"x\":[null]} }", `nonsense`, `{}`, `[]`,
		`{"call":"a","repeat":true,"arg":null}`, `{"call":"a","repeat":1}`,
		`{"Call":"x","id":-1e999}`, `{"call":"a","call":"b"}`, `{"id":"\ud800","call":"a"}`, `{"id":null,"call":"a","key":"\u001f"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := decodeCall(data)
		answer := answerFrame(got.id, "result", []byte("1"))
		if !json.Valid(answer) || !utf8.Valid(answer) || !bytes.Contains(answer, got.id) {
			t.Fatalf("%q is answered with %q", data, answer)
		}
		if err != nil {
			if p, ok := errors.AsType[*problem](err); !ok || p.Status != http.StatusBadRequest {
				t.Fatalf("%q: got %v, want a problem with the status 400", data, err)
			}
			return
		}
		var want struct {
			ID, Arg   json.RawMessage
			Call, Key string
			Repeat    bool
		}
		err = json.Unmarshal(bytes.TrimPrefix(data, []byte("\uFEFF")), &want)
		sameID := bytes.Equal(got.id, want.ID) || got.id == nil && string(want.ID) == "null"
		if err != nil || !sameID || got.repeat != want.Repeat || got.call != want.Call || got.key != want.Key || !bytes.Equal(got.arg, want.Arg) {
			t.Fatalf("%q: got %+v, but package json reads %+v, %v", data, got, want, err)
		}
	})
}
