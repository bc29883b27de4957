package main

import (
	"net/url"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

func TestOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                            "",
		`no entity "a  b"`:            `no entity "a  b"`,
		"connect:\n\tfirst\n\tsecond": "connect: first; second",
		"first\r\n\r\nsecond\n":       "first; second",
	} {
		if got := oneLine(text); got != want {
			t.Errorf("oneLine(%q) = %q, want %q", text, got, want)
		}
	}
}

// The driver gives each attempt to connect a line of its error.
func TestConnectionErrorHasNoEscapes(t *testing.T) {
	target, err := url.Parse(pgtest.New(t).URL())
	if err != nil {
		t.Fatal(err)
	}
	query := target.Query()
	query.Set("host", t.TempDir()+","+query.Get("host"))
	target.RawQuery = query.Encode()
	target.Path = "/missing"
	var out strings.Builder
	run(t.Context(), nil, []string{"migrate", target.String()}, nil, &out, &out)
	if got := out.String(); !strings.Contains(got, "does not exist") || strings.Contains(got, `\u00`) {
		t.Errorf("got %s, want the server's refusal without escapes", got)
	}
}
