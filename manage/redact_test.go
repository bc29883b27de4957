//go:build full || acceptance

package manage_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestDeadLettersHideKeysInErrors(t *testing.T) {
	const token = "0123456789abcdef"
	jobs := entity.Stored[int]("job")
	fail := entity.Method(jobs, "fail", func(_ *int, _ entity.Ctx, text string) (int, error) { return 0, entity.Error(text) })
	long, odd := "s3cret"+strings.Repeat("é", 600), "s3cret \"<é>\"\n"
	for _, tt := range []struct{ key, text, want string }{
		{long, fmt.Errorf("%w: %.80q", entity.ErrKeyReused, long).Error(), entity.ErrKeyReused.Error() + ": [key]"},
		{"", fmt.Errorf("pay: %w: %.80q: x", entity.ErrKeyReused, odd).Error(), "pay: " + entity.ErrKeyReused.Error() + ": [key]: x"},
		{long, "too long: " + long + long, "too long: [key][key]"},
		{odd, fmt.Sprintf("%s, %[1]q, %+[1]q, ?k=%s", odd, url.QueryEscape(odd)), `[key], \"[key]\", \"[key]\", ?k=[key]`},
		{"7", "order 7 of 1972", "order [key] of 1972"},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := store.NewMemory()
			c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return jobs.Join(n) },
				func(_ int, c *troupe.Config) { c.Store = db })
			if err := fail.SendDurable(entity.WithKey(t.Context(), tt.key), c.App(0), "a", tt.text); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Minute)
			h, err := manage.Handler(c.Node(0), manage.Options{Token: token, OpenReads: true})
			if err != nil {
				t.Fatal(err)
			}
			r, public, private := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/dead-letters", nil), httptest.NewRecorder(), httptest.NewRecorder()
			h.ServeHTTP(public, r)
			if got := public.Body.String(); !strings.Contains(got, `"error":"`+tt.want+`"`) || strings.Contains(got, "s3cret") {
				t.Errorf("without the token: got %.300s, want the error %s", got, tt.want)
			}
			r.Header.Set("Authorization", "Bearer "+token)
			if h.ServeHTTP(private, r); strings.Contains(private.Body.String(), "[key]") {
				t.Errorf("with the token: got %.300s, want the whole error", private.Body)
			}
			for _, path := range []string{"/dead-letters", "/dead-letters/groups"} {
				for authorization, want := range map[string]bool{"": false, "Bearer wrong": false, "Bearer " + token: strings.Contains(tt.text, "s3cret")} {
					search, found := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path+"?error=s3cret", nil), httptest.NewRecorder()
					search.Header.Set("Authorization", authorization)
					h.ServeHTTP(found, search)
					if strings.Contains(found.Body.String(), `"job"`) != want {
						t.Errorf("a search of %s for the key with %q: got %.300s, want a match: %v", path, authorization, found.Body, want)
					}
				}
			}
		})
	}
}
