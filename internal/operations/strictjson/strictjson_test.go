package strictjson_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/operations/strictjson"
)

type order struct {
	Amount int64
	Note   string `json:"note"`
	Point  [2]int
	Items  map[string]uint64
	Next   *order
	At     time.Time
}

var cases = map[string]string{
	"\uFEFF" + `{"amount":9007199254740993,"Items":{"a":18446744073709551615,"A":1},"Next":null} `: "",
	`{"note":"\ud83d\ude00 \\ud83d","At":"2020-01-02T03:04:05Z","Point":[1,2]}`:                    "",

	`{"Amount":9223372036854775808}`: "cannot unmarshal number",
	`{"Amount":1.5}`:                 "cannot unmarshal number",
	`{"Next":{"Amout":1}}`:           `unknown field "Amout"`,
	`{} {}`:                          "more data follows the value, which ends at byte 2",
	`{}}`:                            "more data",
	`{"Amount":1,"amount":2}`:        `"amount" is repeated`,
	`{"Items":{"a":1,"a":2}}`:        `"a" is repeated`,
	`{"Next":{"Amount":null}}`:       "null is not a value of type int64",
	`null`:                           "null is not",
	`{"Point":[1,2,3]}`:              "has 3 elements",
	`{"note":"\ud83d"}`:              "surrogate pair at byte 9",
	"{\"note\":\"\xff\"}":            "invalid UTF-8 at byte 9",
	`{note}`:                         "at byte 2",
	``:                               "incomplete",
}

func TestDecode(t *testing.T) {
	for data, want := range cases {
		if err := strictjson.Decode([]byte(data), new(order)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", data, err, want)
		}
	}
}

// Each of these is an enum of 8 bits.
type (
	named  uint8
	parsed uint8
	listed uint8
)

func (named) MarshalText() ([]byte, error) { return []byte("name"), nil }
func (*named) UnmarshalText([]byte) error  { return nil }
func (*parsed) UnmarshalJSON([]byte) error { return nil }
func (listed) Enum() []listed              { return []listed{1, 2} }

func TestBase64BypassesNoEnum(t *testing.T) {
	type lists struct {
		Named  *[]named
		Parsed []parsed
		Listed []listed
		Bytes  []byte
	}
	for data, want := range map[string][2]bool{ // whether Decode and DecodeInput accept it
		`{"Named":"AQ=="}`:  {false, false},
		`{"Parsed":"AQ=="}`: {true, false},
		`{"Listed":"CQ=="}`: {true, false},
		`{"Listed":"AQI="}`: {true, true},
		`{"Bytes":"CQ==","Named":["name"],"Parsed":[1],"Listed":[1]}`: {true, true},
	} {
		stored, input := strictjson.Decode([]byte(data), new(lists)), strictjson.DecodeInput([]byte(data), new(lists))
		if [2]bool{stored == nil, input == nil} != want {
			t.Errorf("%s: got %v and %v, want the acceptance %v", data, stored, input, want)
		}
	}
}

func FuzzDecodeAgreesWithUnmarshal(f *testing.F) {
	for data := range cases {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		var got, want order
		if strictjson.Decode([]byte(data), &got) != nil {
			return
		}
		if err := json.Unmarshal([]byte(strings.TrimPrefix(data, "\uFEFF")), &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v, %v", got, want, err)
		}
	})
}
