package web

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const fullToken, readToken = "0123456789abcdef", "fedcba9876543210"

func testRouter(p Policy, record func(string, *http.Request), routes ...Route) *Router {
	return NewRouter("", NewGuard(p, slog.New(slog.DiscardHandler), time.Now), routes, record)
}

func send(h http.Handler, method, target, form, token string) int {
	r := httptest.NewRequest(method, target, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

func TestAHandlerRunsOnlyWithItsAccess(t *testing.T) {
	policies := []Policy{
		{},
		{Token: fullToken, ReadToken: readToken},
		{Token: fullToken, ReadToken: readToken, RequireToken: true, AllowCalls: true, AllowRepairs: true},
	}
	// For each policy, the statuses without a token, and with a wrong one, the read token and the full one.
	for access, want := range map[Access]string{
		Public:        "[200 200 200 200] [200 200 200 200] [200 200 200 200]",
		Read:          "[200 200 200 200] [200 200 200 200] [401 401 200 200]",
		OptionalToken: "[200 401 401 401] [200 401 200 200] [401 401 200 200]",
		OptionalData:  "[200 403 403 403] [200 401 200 200] [401 401 200 200]",
		Data:          "[403 403 403 403] [401 401 200 200] [401 401 200 200]",
		Change:        "[404 404 404 404] [401 401 403 200] [401 401 403 200]",
		Setting:       "[403 403 403 403] [401 401 403 200] [401 401 403 200]",
		Repair:        "[403 403 403 403] [401 401 403 403] [401 401 403 200]",
		Call:          "[403 403 403 403] [401 401 403 403] [401 401 403 200]",
	} {
		method := http.MethodGet
		if access.isChange() {
			method = http.MethodPut
		}
		var got []string
		for _, p := range policies {
			var statuses []int
			for _, token := range []string{"", "a-token-that-is-wrong", readToken, fullToken} {
				ran := false
				route := NewRoute(method, "/a", access, func(http.ResponseWriter, *http.Request) { ran = true }).Audit("a")
				status := send(testRouter(p, func(string, *http.Request) {}, route), method, "/a", "", token)
				statuses = append(statuses, status)
				if ran != (status == http.StatusOK) {
					t.Errorf("access %d, token %q: the status is %d, and the handler has run: %v", access, token, status, ran)
				}
			}
			got = append(got, fmt.Sprint(statuses))
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("access %d: got %s, want %s", access, got, want)
		}
	}
}

func TestAnIncompleteRouteIsRefused(t *testing.T) {
	for want, route := range map[string]Route{
		"it has no access":                   {Method: http.MethodGet, Pattern: "/a"},
		"its access does not fit its method": NewRoute(http.MethodDelete, "/a", Read, nil).Audit("a"),
		"it has no audit text":               NewRoute(http.MethodPut, "/a", Change, nil),
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.HasSuffix(got, want) {
					t.Errorf("the panic is %q, want %q", got, want)
				}
			}()
			testRouter(Policy{}, nil, route)
		}()
	}
}

func TestOnlyAChangeThatHasHappenedIsAudited(t *testing.T) {
	serve := func(r *http.Request) (any, error) {
		err := ParseForm(r)
		if r.PostForm.Has("fail") {
			err = BadRequest("no")
		}
		return Message("done"), err
	}
	for form, want := range map[string]string{
		"operation=SetAside":             "set aside a/b of type {name}",
		"operation=SetAside&dryRun=true": "",
		"operation=SetAside&fail":        "",
	} {
		got := ""
		route := NewRoute(http.MethodPut, "/x/{name}", Change, JSON(serve)).Audit("{operation} {name} of type {type}")
		router := testRouter(Policy{Token: fullToken}, func(action string, _ *http.Request) { got = action }, route)
		send(router, http.MethodPut, "/x/a%2Fb?name=other&type={name}", form, fullToken)
		if got != want {
			t.Errorf("the form %q is audited as %q, want %q", form, got, want)
		}
	}
}

func TestPatterns(t *testing.T) {
	for _, tt := range []struct{ pattern, path, want string }{
		{"/a", "/a", "map[] true"},
		{"/a", "/a/", "map[] false"},
		{"/a/?", "/a/", "map[] true"},
		{"/a/?", "/a//", "map[] false"},
		{"/a/{x}", "/a/b%2Fc", "map[x:b%2Fc] true"},
		{"/a/{x}", "/a/b/c", "map[] false"},
		{"/a/{x}", "/a/", "map[] false"},
		{"/a/{x}/b", "/a//b", "map[x:] true"},
		{"/a/{x...}", "/a/s://b/c", "map[x:s://b/c] true"},
		{"/a/{x...}", "/a", "map[] false"},
	} {
		if got := fmt.Sprint(match(tt.pattern, tt.path)); got != tt.want {
			t.Errorf("match(%q, %q) = %s, want %s", tt.pattern, tt.path, got, tt.want)
		}
	}
}
