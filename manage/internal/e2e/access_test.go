//go:build full || acceptance

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

const privateID = "patient-4711"

var (
	records = entity.Stored[int]("record")
	wait    = entity.Method(records, "wait", func(n *int, c entity.Ctx, d time.Duration) (int, error) {
		select {
		case <-time.After(d):
		case <-c.Done():
		}
		*n++
		return *n, nil
	})
)

type managed struct {
	http.Handler
	client *entity.Client[int]
}

func startManaged(t *testing.T, nodes int, o manage.Options) *troupetest.Cluster[managed] {
	db := store.NewMemory()
	return troupetest.New(t, nodes, func(n *troupe.Node) (m managed, err error) {
		if m.client, err = records.Join(n, entity.Sharding{Shards: 4}); err == nil {
			m.Handler, err = manage.Handler(n, o)
		}
		return m, err
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

func (m managed) get(path, token string) (int, string) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second) // ends a stream of events
	defer cancel()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	m.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

var locked = manage.Options{Token: pageToken, RequireToken: true}

func TestRequireToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startManaged(t, 1, locked)
		m := c.App(0)
		go func() { _, _ = wait(t.Context(), m.client.WithTimeout(time.Hour), privateID, time.Hour) }()
		time.Sleep(2 * time.Minute)
		for _, path := range []string{
			"/why", "/why?type=record&id=a", "/cluster/overview?measure=true", "/cluster/members", "/cluster/shards", "/cluster/shards/record/slow",
			"/cluster/shards/record/stats", "/cluster/domain-events", "/inbox", "/dead-letters", "/reminders?type=record&id=a", "/projections",
			"/replicated-data", "/bootstrap/seed-nodes",
		} {
			for token, want := range map[string]int{"": 401, pageToken + "0": 401, pageToken: 200} {
				if got, body := m.get(path, token); got != want {
					t.Errorf("%s with token %q: %d %s, want %d", path, token, got, body, want)
				}
			}
		}
		for path, want := range map[string]int{"/ready": 200, "/alive": 200, "/startup": 200, "/ui/": 200, "/ui/../why": 404, "/ready/../why": 401} {
			if got, body := m.get(path, ""); got != want || strings.Contains(body, privateID) {
				t.Errorf("%s without the token: %d %s, want %d and no entity ID", path, got, body, want)
			}
		}
		if _, body := m.get("/ready", pageToken); !strings.Contains(body, privateID) {
			t.Errorf("/ready with the token: %s, want the blocked entity", body)
		}
		if _, err := manage.Handler(c.Node(0), manage.Options{RequireToken: true}); err == nil {
			t.Error("RequireToken without a token was accepted")
		}
		c.Kill(0)
		if got, body := m.get("/alive", ""); got != 500 || body != "Not Healthy" {
			t.Errorf("/alive of a stopped node: %d %s", got, body)
		}
	})
}

func TestDNSRebinding(t *testing.T) {
	t.Parallel()
	c := startManaged(t, 1, manage.Options{Token: pageToken, Hosts: []string{"Ops.example"}, OpenReads: true})
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	direct, _ := url.Parse(server.URL)
	proxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(direct)) // passes Host on
	defer proxy.Close()
	proxied, _ := url.Parse(proxy.URL)
	port := ":" + direct.Port()
	for _, tt := range []struct {
		to                *url.URL
		host, path, token string
		want              int
	}{
		{to: direct, host: "page.example" + port, want: 421},
		{to: direct, host: "localhost.page.example" + port, want: 421},
		{to: direct, host: "127.0.0.1.page.example" + port, want: 421},
		{to: direct, host: "page.example" + port, token: "wrong", want: 421},
		{to: direct, host: "page.example" + port, token: pageToken, want: 200},
		{to: direct, host: "page.example" + port, path: "/alive", want: 200},
		{to: direct, host: "127.0.0.1" + port, want: 200},
		{to: direct, host: "[::1]" + port, want: 200},
		{to: direct, host: "LOCALHOST." + port, want: 200},
		{to: direct, host: "ops.example" + port, want: 200},
		{to: proxied, host: "proxy.example:" + proxied.Port(), want: 200},
		{to: proxied, host: "proxy.example", want: 200},
	} {
		r, _ := http.NewRequest(http.MethodGet, tt.to.String()+cmp.Or(tt.path, "/why"), nil)
		r.Host = tt.host
		r.Header.Set("X-Forwarded-For", "192.0.2.1")
		if tt.token != "" {
			r.Header.Set("Authorization", "Bearer "+tt.token)
		}
		response, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != tt.want {
			t.Errorf("%+v: %d", tt, response.StatusCode)
		}
	}
}

func TestHandlerTimingExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startManaged(t, 2, manage.Options{})
		// step waits, reads the overview, makes 20 calls, and checks how many have been timed so far.
		step := func(after time.Duration, query string, want uint64) {
			t.Helper()
			time.Sleep(after)
			c.App(0).get("/cluster/overview"+query, "")
			for id := range 'u' - 'a' {
				if _, err := wait(t.Context(), c.App(0).client, string('a'+id), 0); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			var o manage.Overview
			_, body := c.App(0).get("/cluster/overview", "")
			if err := json.Unmarshal([]byte(body), &o); err != nil {
				t.Fatal(err)
			}
			var timed uint64
			for _, n := range o.Nodes {
				for _, count := range n.Types[0].Handler {
					timed += count
				}
			}
			if timed != want {
				t.Errorf("%d handlers were timed, want %d", timed, want)
			}
		}
		step(time.Second, "", 0)
		step(time.Second, "?measure=true", 20)
		step(40*time.Second, "?measure=true", 40)
		step(40*time.Second, "", 60)
		step(40*time.Second, "", 60)
		step(time.Second, "?measure=true", 80)
		c.Node(0).System().Observe() // as metrics do
		c.Node(1).System().Observe()
		step(2*time.Minute, "", 100)
	})
}

func TestLockedDashboardInChromium(t *testing.T) {
	t.Parallel()
	p, m := browsertest.Open(t), startManaged(t, 1, locked).App(0)
	p.Offline.Store(true) // the console reports each 401
	mux := http.NewServeMux()
	mux.Handle("/", m)
	mux.Handle("/shared/", http.StripPrefix("/shared", m))
	server := httptest.NewServer(mux)
	defer server.Close()
	_, err := wait(t.Context(), m.client, privateID, 0)
	p.Check(err)

	p.Do(chromedp.Navigate(server.URL + "/shared/ui/"))
	p.Await(`document.activeElement.id == "login-token" && text("main") == "" && text("#login-error") == ""`)
	p.Enter("#login-token", "not-the-token")
	p.Await(`text("#login-error").includes("did not accept")`)
	p.Screenshot("locked")
	p.Enter("#login-token", pageToken)
	p.Await(`text(".heading").includes("Healthy") && !all("#login")[0].checkVisibility() && text("#status").startsWith("Live")`)
	p.Enter("#id", privateID)
	p.Click("#found", ".")
	p.Await(`/In shard \d+ on 127/.test(text("#why"))`)
	p.Await(`text("#state pre") == "1"`)
	p.Await(`localStorage.length + sessionStorage.length + document.cookie.length + location.search.length == 0`)

	p.Do(chromedp.Reload())
	p.TabTo("Keep it in this tab", " ")
	p.Enter("#login-token", pageToken)
	p.Await(`text("#state pre") == "1"`)
	p.Do(chromedp.Reload())
	p.Await(`text("#state pre") == "1"`)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/entity?type=record&id=" + privateID)) // at the root, the token is kept by default
	p.Await(`document.activeElement.id == "login-token"`)
	p.Enter("#login-token", pageToken)
	p.Await(`text("#state pre") == "1"`)
	p.Do(chromedp.Reload())
	p.Await(`text("#state pre") == "1"`)
}
