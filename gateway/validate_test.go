package gateway_test

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/troupetest"
)

// A decimal takes null for zero, as the common packages do.
type decimal struct{ Text string }

func (d decimal) MarshalJSON() ([]byte, error) { return json.Marshal(d.Text) }

func (d *decimal) UnmarshalJSON(data []byte) error {
	switch text := strings.Trim(string(data), `"`); {
	case text == "panic":
		panic(secret)
	case text == "null":
	case strings.Trim(text, "-.0123456789") != "":
		return errors.New("not a decimal")
	default:
		d.Text = text
	}
	return nil
}

// A maybe tells null from an absent field.
type maybe struct {
	Given bool
	Null  bool `jsonschema:"enum=true"`
}

func (m *maybe) UnmarshalJSON(data []byte) error {
	*m = maybe{true, string(data) == "null"}
	return nil
}

type rank uint8

var rankNames = []string{"guest", "admin"}

func (r rank) MarshalText() ([]byte, error) {
	if int(r) >= len(rankNames) {
		return nil, errors.New("no such rank")
	}
	return []byte(rankNames[r]), nil
}

func (r *rank) UnmarshalText(text []byte) error {
	i := slices.Index(rankNames, string(text))
	if i < 0 {
		return errors.New("no such rank")
	}
	*r = rank(i)
	return nil
}

type UUID [16]byte

func (id UUID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

func (id *UUID) UnmarshalText(text []byte) error {
	data, err := hex.DecodeString(strings.ReplaceAll(string(text), "-", ""))
	if err != nil || len(data) != len(id) {
		return errors.New("invalid UUID")
	}
	*id = UUID(data)
	return nil
}

type colour string

func (colour) Enum() []colour { return []colour{"red", "green"} }

type profile struct {
	Name    string            `json:"name" jsonschema:"minLength=1,maxLength=3,description=Short, and not empty."`
	Amount  decimal           `json:"amount" jsonschema:"minimum=0"`
	Tip     decimal           `json:"tip,omitzero"`
	Prices  []decimal         `json:"prices,omitempty"`
	Clear   []maybe           `json:"clear,omitempty"`
	Raw     []json.RawMessage `json:"raw,omitempty"`
	Ranks   []rank            `json:"ranks,omitempty"`
	Colour  *colour           `json:"colour,omitempty"`
	Owners  []UUID            `json:"owners,omitempty"`
	ByOwner map[UUID]int      `json:"byOwner,omitempty" jsonschema:"maxProperties=1"`
	Age     int               `json:"age,omitempty" jsonschema:"exclusiveMinimum=0,maximum=150,multipleOf=2"`
	Serial  int64             `json:"serial,omitempty,string" jsonschema:"minimum=1"`
	Codes   []string          `json:"codes,omitempty" jsonschema:"minItems=1,uniqueItems,pattern=^[a-z]{1,2}$"`
	Size    *string           `json:"size,omitempty" jsonschema:"enum=S,enum=M,XS"`
	Duo     [2]rank           `json:"duo,omitzero"`
	Home    *struct {
		City string `json:"city,omitempty" jsonschema:"required,minLength=1"`
	} `json:"home,omitempty"`
	Mail  string              `json:"mail,omitempty" jsonschema:"format=email"`
	Odd   struct{ Count int } `json:"odd,omitzero" jsonschema:"oneof_type=string"`
	Empty bool                `json:"empty,omitempty" jsonschema:""`
}

func (p profile) Validate() error {
	if p.Name == "!" {
		panic(secret)
	}
	return nil
}

var (
	profiles    = entity.InMemory[int]("profile")
	saveProfile = entity.Method(profiles, "save", func(_ *int, _ entity.Ctx, p profile) (string, error) {
		if p.Duo[1] != 0 {
			p.Ranks = p.Duo[1:]
		}
		return fmt.Sprintf("%s %s %d", p.Name, p.Amount.Text, p.Ranks), nil
	})
)

// onProfiles runs a test on a server that also has the route POST /profiles/{id}.
func onProfiles(t *testing.T, test func(*server)) {
	t.Helper()
	onCluster(t, 1, setup{}, func(_ *testing.T, c *troupetest.Cluster[*server]) {
		client, err := profiles.Join(c.Node(0))
		check(err)
		gateway.Post(c.App(0).API, "/profiles/{id}", client, saveProfile, gateway.Unchecked("profile.Odd", "maybe.Null"))
		test(c.App(0))
	})
}

func profileWith(fields string) string { return `{"name":"é","amount":"1.5",` + fields + `}` }

func TestABadValueIsRefusedWithItsField(t *testing.T) {
	const id = "6ba7b810-9dad-11d1-80b4-00c04fd430c8"
	onProfiles(t, func(s *server) {
		for body, detail := range map[string]string{
			`{}`:                            `the field "name" is missing`,
			`null`:                          "expected object, not null",
			`{"name":"","amount":1}`:        "at /name: expected at least 1 characters",
			`{"name":"four","amount":1}`:    "at /name: expected at most 3",
			`{"name":"a","amount":null}`:    "at /amount: expected a value, not null",
			`{"name":"a","amount":"x"}`:     "at /amount: expected a number",
			`{"name":"a","amount":"-0.01"}`: "at /amount: expected at least 0",
			`{"name":"a","amount":1e99999}`: "at /amount: expected a number",
		} {
			s.want(400, detail, "POST /profiles/a", body)
		}
		for fields, detail := range map[string]string{
			`"tip":"x"`:                      "at /tip: not a decimal",
			`"prices":[1,null]`:              "at /prices/1: expected a value",
			`"ranks":["admin","root"]`:       "at /ranks/1: no such rank",
			`"ranks":[1]`:                    "at /ranks/0: expected string",
			`"ranks":"AQA="`:                 "at /ranks: expected array",
			`"ranks":"user"`:                 "at /ranks: expected array",
			`"colour":"blue"`:                `at /colour: expected one of ["red","green"]`,
			`"owners":["` + id + `","nope"]`: "at /owners/1: invalid UUID",
			`"owners":[null]`:                "at /owners/0: expected string, not null",
			`"byOwner":{"nope":1}`:           `at /byOwner: the key "nope" is not a valid UUID`,
			`"byOwner":{"a":1,"b":2}`:        "at /byOwner: expected at most 1 entries",
			`"age":0`:                        "at /age: expected more than 0",
			`"age":152.0`:                    "at /age: expected at most 150",
			`"age":3`:                        "at /age: expected a multiple of 2",
			`"serial":"null"`:                "at /serial: expected integer, not null",
			`"serial":"x"`:                   "at /serial: expected a quoted integer",
			`"serial":"0"`:                   "at /serial: expected at least 1",
			`"codes":[]`:                     "at /codes: expected at least 1 items",
			`"codes":["a","a"]`:              "at /codes: item 1 is repeated",
			`"codes":["a","abc"]`:            "at /codes: item 1: expected a string of the pattern ^[a-z]{1,2}$",
			`"size":"L"`:                     `at /size: expected one of ["S","M","XS"]`,
			`"home":{}`:                      `at /home: the field "city" is missing`,
			`"mail":"ann"`:                   "at /mail: expected a string of the format email",
			`"odd":{}`:                       `at /odd: the field "Count" is missing`,
			`"empty":1`:                      "at /empty: expected boolean",
		} {
			s.want(400, detail, "POST /profiles/a", profileWith(fields))
		}
		for fields, ranks := range map[string]string{
			`"ranks":["admin","guest"]`: "[1 0]",
			`"duo":["guest","admin"]`:   "[1]",
			`"tip":null,"clear":[null],"raw":[null],"colour":null,"size":null,"codes":null`: "[]",
			`"colour":"red","size":"M","age":150,"serial":"7","codes":["a","ab"]`:           "[]",
			`"mail":"ann@example.com","byOwner":{"` + id + `":1}`:                           "[]",
		} {
			s.want(200, `"é 1.5 `+ranks+`"`, "POST /profiles/a", profileWith(fields))
		}
	})
}

func TestAPanicInTheChecksOfABodyGives500(t *testing.T) {
	onProfiles(t, func(s *server) {
		s.want(500, "internal", "POST /profiles/a", `{"name":"!","amount":1}`)
		s.want(500, "internal", "POST /profiles/a", profileWith(`"tip":"panic"`))
		if log := s.log.String(); !strings.Contains(log, secret) || !strings.Contains(log, "profile.Validate") || s.Stats().Requests != 0 {
			t.Errorf("the log lacks the panic or its stack, or a request is still counted: %s", log)
		}
	})
}

func compressed(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := io.WriteString(w, text)
	check(errors.Join(err, w.Close()))
	return b.String()
}

func TestCompressedBodies(t *testing.T) {
	const header = "Content-Encoding: gzip"
	onNode(t, setup{}, func(s *server) {
		s.want(200, "1", "POST /notes/a/write", hello, "Idempotency-Key: k", "Content-Encoding: identity")
		s.want(200, "1", "POST /notes/a/write", compressed(hello), "Idempotency-Key: k", "Content-Encoding: GZIP")
		s.want(200, "2", "POST /notes/a/write", compressed(hello+strings.Repeat(" ", int(s.MaxBody)-len(hello))), header)
		s.want(413, "decompressed body exceeds", "POST /notes/a/write", compressed(hello+strings.Repeat(" ", int(s.MaxBody))), header)
		s.want(400, "not valid gzip", "POST /notes/a/write", hello, header)
		s.want(400, "not valid gzip", "POST /notes/a/write", compressed(hello)[:30], header)
		s.want(415, "header Content-Encoding: gzip is missing", "POST /notes/a/write", compressed(hello))
		s.want(415, "not supported", "POST /notes/a/write", compressed(compressed(hello)), header, header)
		if got := s.want(415, `"br" is not supported`, "POST /notes/a/write", hello, "Content-Encoding: br").Get("Accept-Encoding"); got != "gzip" {
			t.Errorf("Accept-Encoding is %q", got)
		}

		r, w := httptest.NewRequest(http.MethodPost, "/notes/a/write", strings.NewReader(compressed(hello))), httptest.NewRecorder()
		r.Header.Set("Content-Encoding", "gzip")
		r.Body = io.NopCloser(strings.NewReader(hello))
		s.ServeHTTP(w, r)
		if w.Body.String() != "3\n" {
			t.Errorf("behind a middleware that decompresses: %s", w.Body)
		}
		s.want(200, "{}", "DELETE /notes/a", "", header)
	})
}

// Package json encodes a list of grades as base64.
type grade uint8

func (grade) Enum() []grade { return []grade{0, 1} }

func TestAListInBase64GetsTheChecksOfAnArray(t *testing.T) {
	type report struct {
		Grades []grade `json:"grades" jsonschema:"uniqueItems,maxItems=2"`
	}
	onCluster(t, 1, setup{}, func(_ *testing.T, c *troupetest.Cluster[*server]) {
		s, typ := c.App(0), entity.InMemory[int]("report")
		count := entity.Method(typ, "count", func(_ *int, _ entity.Ctx, r report) (int, error) { return len(r.Grades), nil })
		reports, err := typ.Join(c.Node(0))
		check(err)
		gateway.Post(s.API, "/reports/{id}", reports, count)
		s.want(200, "2", "POST /reports/a", `{"grades":"AQA="}`)
		s.want(400, "repeated", "POST /reports/a", `{"grades":"AQE="}`)
		s.want(400, "expected array", "POST /reports/a", `{"grades":"BQ=="}`)
		s.want(400, "expected array", "POST /reports/a", `{"grades":"?"}`)
	})
}
