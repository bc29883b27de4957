package live_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/examples/dadbot/live"
	"github.com/troupe-go/troupe/troupetest"
)

func TestStatsAndEventsOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 2, live.Open)
		mux := http.NewServeMux()
		c.App(1).Routes(mux)
		get := func(path string) string {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			return w.Body.String()
		}
		events := make(chan string)
		go func() { events <- get("/events?chat=a") }()
		time.Sleep(time.Second)
		c.App(0).Record(audit.Event{Event: audit.Accepted, Chat: "#a"})
		c.App(1).Record(audit.Event{Event: audit.Accepted, Chat: "#b"})
		c.App(0).Record(audit.Event{Event: audit.Heard, Chat: "#b"})
		c.App(0).Record(audit.Event{Event: audit.Joke, Chat: "#a"})
		time.Sleep(time.Second)
		const want = `{"messages":2,"jokes":1}` + "\n"
		if got := get("/stats"); got != want {
			t.Errorf("/stats = %s", got)
		}
		if got := get("/events"); !strings.Contains(got, `"error"`) {
			t.Errorf("/events without a chat = %s", got)
		}
		c.Kill(1)
		if got := <-events; !strings.Contains(got, want) || !strings.Contains(got, "event: chat\ndata: \"joke\"") || strings.Contains(got, "heard") {
			t.Errorf("/events = %s", got)
		}
	})
}
