package note

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"
)

const zeroHead = "[troupe scheduled=0 starts=0 node=0][troupe lost=0 until=0]"

// stored has the bytes that release 0.9.0 writes, and those of the parts that were added since.
var stored = map[string]Note{
	"":      {},
	"plain": {Text: "plain"},
	"[troupe scheduled=5 starts=2 node=abc]a [bracket]":           {Scheduled: 5, Starts: 2, Node: 0xabc, Text: "a [bracket]"},
	"[troupe scheduled=1 starts=0 node=0][troupe lost=7 until=9]": {Scheduled: 1, Blocked: Span{7, 9}},
	zeroHead + "[troupe spared=3]down":                            {Exempt: 3, Text: "down"},
	zeroHead + "[troupe spared=0][troupe buried=4][troupe awaits=61 5d][troupe results=5b5d][troupe verdict=2]": {
		GivenUp: 4, Awaits: Recipient{"a", "]"}, Results: "[]", Verdict: Exhausted,
	},
	zeroHead + "[troupe spared=0][troupe buried=0][troupe verdict=0][troupe lost=1 until=2]": {Text: "[troupe lost=1 until=2]"},

	zeroHead + "[troupe spared=0][troupe buried=0][troupe verdict=0][troupe first=7]down":             {FirstID: 7, Text: "down"},
	zeroHead + "[troupe spared=0][troupe buried=0][troupe verdict=0][troupe first=0][troupe first=7]": {Text: "[troupe first=7]"},
}

func TestStoredBytes(t *testing.T) {
	for text, n := range stored {
		if got := n.String(); got != text {
			t.Errorf("%#v is stored as %q, want %q", n, got, text)
		}
		if got := Parse(text); got != n {
			t.Errorf("%q is read as %#v, want %#v", text, got, n)
		}
	}
	if got, want := WithTimes("a=b&key;1;2;3", Times{10, 0, 255}), "a=b&key;a;0;ff"; got != want {
		t.Errorf("the metadata is %q, want %q", got, want)
	}
}

func TestAMalformedPartIsText(t *testing.T) {
	const text = "[troupe scheduled=5 starts=1 node=ff][troupe lost=3 oops"
	if got, want := Parse(text), (Note{Scheduled: 5, Starts: 1, Node: 255, Text: "[troupe lost=3 oops"}); got != want {
		t.Errorf("%q is read as %#v, want %#v", text, got, want)
	}
}

func TestAHealthyMessageCostsNoAllocation(t *testing.T) {
	if n := testing.AllocsPerRun(10, func() { Parse("") }); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}

func FuzzNote(f *testing.F) {
	for text := range stored {
		f.Add(text, "", int64(0), uint8(0))
		f.Add(text, "] \x00", int64(-7), uint8(255))
	}
	f.Fuzz(func(t *testing.T, text, name string, number int64, fields uint8) {
		if got := Parse(text).Text; !strings.HasSuffix(text, got) {
			t.Errorf("%q has the text %q", text, got)
		}
		if got := ErrorText(errors.New(text)); !utf8.ValidString(got) || strings.Contains(got, "\x00") {
			t.Errorf("a store may refuse %q", got)
		}
		field := func(bit int) int64 { return number * int64(fields>>bit&1) }
		n := Note{
			Scheduled: field(0), Starts: int(field(1)), Node: uint64(int(field(1))), Blocked: Span{field(2), -field(2)},
			Exempt: int(field(3)), GivenUp: field(4), Verdict: Verdict(field(5)), FirstID: field(6), Text: text,
		}
		if field(6) != 0 {
			n.Awaits = Recipient{name, name + name}
		}
		if field(7) != 0 {
			n.Results = name
		}
		if got := Parse(n.String()); got != n {
			t.Errorf("%q is read as %#v, want %#v", n, got, n)
		}
	})
}

func FuzzTimes(f *testing.F) {
	f.Add("a=b&key;1;x", int64(5), int64(-7), int64(6))
	f.Fuzz(func(t *testing.T, text string, sent, due, expiry int64) {
		if got, found := ParseTimes(text); !found && got != (Times{}) {
			t.Errorf("%q gives the partial result %v", text, got)
		}
		want := Times{sent, due, expiry}
		if got, found := ParseTimes(WithTimes(text, want)); !found || got != want {
			t.Errorf("after %q: got %v, want %v", text, got, want)
		}
		metadata := url.Values{text: {text}}.Encode()
		if seen, _ := url.ParseQuery(WithTimes(metadata, want)); seen.Encode() != metadata {
			t.Errorf("interceptors see %v, want %s", seen, metadata)
		}
	})
}
