package workapi

import (
	"net/url"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/entities/limit"
)

var limitChanges = []struct{ query, form, want string }{
	{"name=a", "operation=Pause", "paused the whole limit"},
	{"name=a&key=", "operation=pause\r\n", `paused key ""`},
	{"name=a&key=%ff+", "operation=Reset", `reset the numbers of key "\xff "`},
	{"key=k", "operation=Set&perKey=010&keyRate=60+/+min", `set PerKey(10) KeyRate(60, 1m0s) for key "k"`},
	{"", "operation=Set&rate=5/30s&burst=2&total=7\n", "Total(7) Rate(5, 30s) Burst(2)"},
	{"Key=k", "operation=Pause", `"Key" is unknown`},
	{"key=%zz", "operation=Pause", "invalid URL escape"},
	{"key=a&key=b", "operation=Pause", "at most one key"},
	{"", "operation=Pause&key=k", `"key" is unknown`},
	{"", "operation=Pause&total=1", "the others take none"},
	{"", "operation=Set", "at least one number"},
	{"", "total=1", "operation must be"},
	{"", "operation=Set&total=", "empty"},
	{"", "operation=Set&total=1.000", "not a whole number"},
	{"", "operation=Set&rate=10", "not a rate"},
	{"", "operation=Set&rate=0/s", "must be positive"},
	{"", "operation=Set&rate=1/0", "positive period"},
	{"key=k", "operation=Set&rate=1/s", "only PerKey and KeyRate"},
}

func TestFormsOfLimitChanges(t *testing.T) {
	for _, tt := range limitChanges {
		form, _ := url.ParseQuery(tt.form)
		c, err := parseLimitChange(tt.query, form)
		if err != nil && !strings.Contains(err.Error(), tt.want) || err == nil && !strings.Contains(c.String(), tt.want) {
			t.Errorf("%q, %q: got %v, %v; want %s", tt.query, tt.form, c, err, tt.want)
		}
	}
}

func FuzzLimitChange(f *testing.F) {
	for _, tt := range limitChanges {
		f.Add(tt.query, tt.form)
	}
	f.Fuzz(func(t *testing.T, query, body string) {
		form, _ := url.ParseQuery(body)
		c, err := parseLimitChange(query, form)
		if err != nil {
			return
		}
		s := (&limit.Policy{Declared: c.Numbers}).Settings()
		if min(s.PerKey, s.Total, s.Burst) < 0 || (s.Interval > 0) != form.Has("rate") {
			t.Errorf("%q gives %+v", body, s)
		}
	})
}
