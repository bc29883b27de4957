package textfile

import (
	"strings"
	"testing"
	"unicode/utf8"
)

var decoded = map[string]string{
	"":                                  "",
	"a é\n":                             "a é\n",
	"\uFEFFa\r\n\uFEFFb\rc":             "a\nb\nc",
	"\xff\xfea\x00\xe9\x00\r\x00\n\x00": "aé\n",
	"\xfe\xff\x00a\xd8\x3d\xde\x00":     "a😀",
	"\xfe\xff\x00a\x00":                 "a",
	"a\x00b\x00":                        "ab",
	"\x00a\x00b":                        "ab",
	"\xff\r\n\uFEFF":                    "\xff\r\n\uFEFF",
	"\xff\xfea\x00b":                    "\xff\xfea\x00b",
	"\xff\xfe\x00\xd8a\x00":             "\xff\xfe\x00\xd8a\x00",
	"\xff\xfe\x00\x00a\x00\x00\x00":     "\xff\xfe\x00\x00a\x00\x00\x00",
}

func TestDecode(t *testing.T) {
	for data, want := range decoded {
		if got := Decode([]byte(data)); got != want {
			t.Errorf("Decode(%q) = %q; want %q", data, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for data := range decoded {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		got := Decode([]byte(data))
		if got != data && (!utf8.ValidString(got) || strings.ContainsAny(got, Mark+"\r")) {
			t.Errorf("Decode(%q) = %q; want plain text or the data", data, got)
		}
	})
}
