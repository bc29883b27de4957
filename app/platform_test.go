package app

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/certtest"
)

func serviceOnMemory(log slog.Handler) Service {
	return Service{Name: "shop", Configure: func(c *Config) error {
		c.Node.Store, c.Node.Log = store.NewMemory(), slog.New(log)
		return nil
	}}
}

func TestAnIgnoredPortIsAWarning(t *testing.T) {
	for _, tt := range []struct {
		args, environ string
		warns         bool
	}{
		{"", "PORT=5000", true},
		{"", "PORT=8080", true}, // the default is on loopback
		{"", "PORT=5000 TROUPE_HTTP=" + imageHTTP, true},
		{"", "PORT=8080 TROUPE_HTTP=" + imageHTTP, false},
		{"", "PORT=5000 TROUPE_HTTP=:6000", false},
		{"-http :8080", "PORT=5000", false},
		{"", "PORT= TROUPE_SEED=7", false},
	} {
		var log strings.Builder
		_, err := serviceOnMemory(slog.NewTextHandler(&log, nil)).Load(strings.Fields(tt.args), strings.Fields(tt.environ))
		must(t, err)
		if got := log.String(); (got != "") != tt.warns || tt.warns && !strings.Contains(got, "set -http") {
			t.Errorf("%+v: the log is %q", tt, got)
		}
	}
}

func TestLinksThroughTheStore(t *testing.T) {
	c, err := serviceOnMemory(slog.DiscardHandler).Load([]string{"-http", ":5000"}, []string{"TROUPE_LINKS=store"})
	if err != nil || c.Node.Transport != (transport.Relay{}) {
		t.Errorf("%T, %v", c.Node.Transport, err)
	}
	for args, want := range map[string]string{
		"-links stor":                "did you mean store",
		"-links store":               "needs a -store on PostgreSQL",
		"-links store -store none":   "needs a -store on PostgreSQL",
		"-links store -listen :2552": "-listen: with -links store",
		"-links store -seeds a:1":    "-seeds: with -links store",
	} {
		if _, err := (Service{}).Load(strings.Fields(args), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestARotatedTokenIsReadAgain(t *testing.T) {
	tier.Need(t, tier.Full)
	const first, second = "the-first-long-token", "the-second-long-token"
	file := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(file, []byte(first), 0o600))
	_, management, stop, err := Embed(t.Context(), serviceOnMemory(slog.DiscardHandler), "-links", "store", "-manage-token-file", file)
	must(t, err)
	defer func() { must(t, stop()) }()
	for _, tt := range []struct{ content, valid string }{{first, first}, {"\uFEFF" + second + "\r\n", second}, {"", second}, {"short", second}} {
		must(t, os.WriteFile(file, []byte(tt.content), 0o600))
		for _, token := range []string{first, second, "", "short"} {
			r, w := httptest.NewRequest(http.MethodGet, "/_troupe/why", nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+token)
			management.ServeHTTP(w, r)
			if (w.Code == http.StatusOK) != (token == tt.valid) {
				t.Errorf("the file has %q, and %q gets %d", tt.content, token, w.Code)
			}
		}
	}
}

func TestACertificateMayBeSavedAsUTF16(t *testing.T) {
	files := certtest.NewAuthority(t).Issue(t, "127.0.0.1")
	for _, path := range []string{files.Cert, files.Key} {
		text, err := os.ReadFile(path)
		must(t, err)
		wide := []byte{0xFF, 0xFE}
		for _, c := range text {
			wide = append(wide, c, 0)
		}
		must(t, os.WriteFile(path, wide, 0o600))
	}
	_, err := readKeyPair(files.Cert, files.Key)
	must(t, err)
}
