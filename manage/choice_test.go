package manage_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/troupetest"
)

func TestATokenNeedsAChoiceAboutReads(t *testing.T) {
	const token = "0123456789abcdef"
	synctest.Test(t, func(t *testing.T) {
		node := troupetest.New[int](t, 1, nil).Node(0)
		for _, o := range []manage.Options{{Token: token}, {Token: token, ReadToken: token + "2"}, {Token: token, AllowCalls: true}} {
			_, err := manage.Handler(node, o)
			if text := fmt.Sprint(err); !strings.Contains(text, "RequireToken: true") || !strings.Contains(text, "OpenReads: true") {
				t.Errorf("Handler(%+v) = %v, want a refusal with both choices", o, err)
			}
		}
		if _, err := manage.Handler(node, manage.Options{Token: token, RequireToken: true, OpenReads: true}); err == nil {
			t.Error("RequireToken and OpenReads were accepted together")
		}
		for status, o := range map[int]manage.Options{
			http.StatusOK:           {Token: token, OpenReads: true},
			http.StatusUnauthorized: {Token: token, RequireToken: true},
		} {
			h, err := manage.Handler(node, o)
			if err != nil {
				t.Fatal(err)
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/cluster/members", nil))
			if w.Code != status {
				t.Errorf("a read without the token with %+v: status %d, want %d", o, w.Code, status)
			}
		}
	})
}
