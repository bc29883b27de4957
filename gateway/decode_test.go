package gateway

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

type (
	tree struct {
		Name     string  `json:"name" jsonschema:"of the node"`
		Children []*tree `json:"children,omitempty"`
	}
	base struct {
		Shadowed int
		Promoted bool
	}
	Optional struct{ Extra int }
	Named    struct{ N uint8 }

	// kinds has the types whose JSON is easy to describe wrongly.
	kinds struct {
		base
		*Optional
		Named    `json:"named"`
		Shadowed string
		Hidden   int    `json:"-"`
		Big      int64  `json:"big,string"`
		Small    *uint8 `json:"small,string"`
		Bytes    []byte
		Pair     [2]float64
		ByNumber map[int]string
		ID       hexID
		Address  *netip.Addr
		At       time.Time
		Raw      *json.RawMessage
		Tree     tree
	}
)

// A hexID is an array that travels as text, as a UUID does.
type hexID [16]byte

func (id hexID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

func (id *hexID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(id) {
		return hex.ErrLength
	}
	_, err := hex.Decode(id[:], text)
	return err
}

func samples() [][]byte {
	raw, address, small := json.RawMessage(`{"a":[1]}`), netip.IPv6Loopback(), uint8(7)
	full, _ := json.Marshal(kinds{
		base{0, true},
		&Optional{2},
		Named{3},
		"s", 0, 1 << 62, &small, []byte("bytes"),
		[2]float64{1, 2.5},
		map[int]string{-1: "é"},
		hexID{0xff, 1},
		&address, time.Unix(1, 5).UTC(), &raw,
		tree{"root", []*tree{{Name: "leaf"}, nil}},
	})
	zero, _ := json.Marshal(kinds{})
	return [][]byte{full, zero}
}

func TestSchemasDescribeWhatPackageJSONWrites(t *testing.T) {
	schema := schemaOf(reflect.TypeFor[kinds]())
	for _, data := range samples() {
		var got kinds
		err := decode(data, schema, &got)
		if again, _ := json.Marshal(got); err != nil || string(again) != string(data) {
			t.Errorf("%s became %s, %v", data, again, err)
		}
	}
	for change, want := range map[[2]string]string{
		{`"Pair":[1,2.5]`, `"Pair":[1,2,3]`}: "at /Pair: expected 2 items",
		{`"name":"leaf"`, `"nome":"leaf"`}:   `unknown field "nome"`,
		{`"name":"root"`, `"name":1`}:        "at /Tree/name",
		{`"Promoted"`, `"Hidden"`}:           `unknown field "Hidden"`,
		{`"At":"1970`, `"At":"x`}:            "at /At: expected an RFC 3339 time",
	} {
		err := decode([]byte(strings.Replace(string(samples()[0]), change[0], change[1], 1)), schema, new(kinds))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", change[1], err, want)
		}
	}
	if err := decode([]byte("null"), argumentSchema(reflect.TypeFor[*tree]()), new(*tree)); err == nil {
		t.Error("null became a nil argument")
	}
}

// FuzzDecode checks that an accepted body is what package json reads, with no replaced character.
func FuzzDecode(f *testing.F) {
	for _, data := range append(samples(), []byte(`{"name":"\ud83d\ude00\\u","children":[null]}`), []byte(`"\ud83d`), []byte("From=1&Text=%FF")) {
		f.Add(data)
	}
	type query struct {
		From int
		Text *string
	}
	kindsSchema, treeSchema, querySchema := schemaOf(reflect.TypeFor[kinds]()), schemaOf(reflect.TypeFor[tree]()), schemaOf(reflect.TypeFor[query]())
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = decode(bytes.Clone(data), kindsSchema, new(kinds))
		if object, err := queryAsJSON(string(data), querySchema); err == nil {
			_ = decode(object, querySchema, new(query))
		}
		var got, want tree
		if decode(data, treeSchema, &got) != nil {
			return
		}
		text := strings.TrimPrefix(string(data), "\uFEFF")
		if err := json.Unmarshal([]byte(text), &want); err != nil || !reflect.DeepEqual(got, want) || !utf8.Valid(data) {
			t.Fatalf("accepted as %v; package json gives %v, %v", got, want, err)
		}
		if strings.Contains(got.Name, "\uFFFD") && !strings.Contains(text, "\uFFFD") && !strings.Contains(strings.ToLower(text), `\ufffd`) {
			t.Fatalf("a character of %q was replaced", got.Name)
		}
	})
}

func TestUnknownFieldsCanBeIgnored(t *testing.T) {
	s := schemaOf(reflect.TypeFor[tree]()).allowingUnknown()
	var got tree
	body := `{"name":"a","NAME":"b","":1,"x":{"y":[1]},"x":2,"children":[{"N\u0061me":null,"name":"c"}]}`
	if err := decode([]byte(body), s, &got); err != nil || !reflect.DeepEqual(got, tree{"a", []*tree{{Name: "c"}}}) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, body := range []string{`{"Name":"a"}`, `{"name":1}`, `{"name":"a","name":"b"}`, `{"name":"a","children":[{}]}`} {
		if decode([]byte(body), s, new(tree)) == nil {
			t.Errorf("%s was accepted", body)
		}
	}
}
