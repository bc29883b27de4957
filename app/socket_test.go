package app

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
)

func openSocket(t *testing.T, url string) *websocket.Conn {
	t.Helper()
	ws, _, err := websocket.Dial(t.Context(), url, nil)
	if err != nil {
		t.Fatal(err)
	}
	wantFrame(t, ws, `{"reset":true}`)
	return ws
}

// wantFrame checks the next frame that is not a sign of life, or the error.
func wantFrame(t *testing.T, ws *websocket.Conn, want string) {
	t.Helper()
	got := "{}"
	for got == "{}" {
		_, frame, err := ws.Read(t.Context())
		got = string(frame)
		if err != nil {
			got = websocket.CloseStatus(err).String()
		}
	}
	if got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestSocketsHaveTheirOwnLimitAndCloseBeforeTheNodeLeaves(t *testing.T) {
	for _, drain := range []func(){nil, func() {}} {
		calling, proceed := make(chan struct{}), make(chan struct{})
		api := gateway.New(func(_ *http.Request, call gateway.Call) error {
			if call.Method == "add" {
				close(calling)
				<-proceed
			}
			return nil
		})
		c := Config{HTTPOptions: HTTPOptions{MaxConnections: 5}}
		c.Node.Store = store.NewMemory()
		n, stop, wait := run(t, c, func(ctx context.Context, n *Node) (http.Handler, error) {
			n.Drain = drain
			client, err := counters.Join(n.Node)
			if err != nil {
				return nil, err
			}
			gateway.Socket(api, "/{id}/live", client, []entity.Operation[struct{ N int }]{add}, gateway.Reauthorize())
			return api, n.WhenUp(ctx)
		})
		var sockets []*websocket.Conn
		for range 20 {
			sockets = append(sockets, openSocket(t, n.URL+"/a/live"))
		}
		got := get(n.URL + "/openapi.json")
		if !strings.HasPrefix(got, "200") {
			t.Errorf("beside 20 sockets: got %s, want 200", got)
		}
		err := sockets[0].Write(t.Context(), websocket.MessageText, []byte(`{"id":1,"call":"add","arg":2}`))
		if err != nil {
			t.Fatal(err)
		}
		<-calling
		stop()
		for _, ws := range sockets[1:] {
			wantFrame(t, ws, "StatusServiceRestart")
		}
		close(proceed)
		wantFrame(t, sockets[0], `{"id":1,"result":2}`)
		wantFrame(t, sockets[0], "StatusServiceRestart")
		err = wait()
		if err != nil || api.Stats().Streams != 0 {
			t.Errorf("Run has returned %v with %d open sockets", err, api.Stats().Streams)
		}
	}
}

func TestAMiddlewareSeesWhatAPageCannotSendAsHeaders(t *testing.T) {
	var c Config
	c.Node.Store = store.NewMemory()
	n, _, _ := run(t, c, func(context.Context, *Node) (http.Handler, error) {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Seen", fmt.Sprintf("%s %s %s %s", r.RequestURI, r.URL, r.Header.Get("Troupe-Session"), r.Header.Get("Sec-WebSocket-Protocol")))
		}), nil
	})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL+"/a?b=%20&troupe-session=s.parts", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Troupe-Protocol", "bearer, t")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	const want = "/a?b=%20 /a?b=%20 s.parts bearer, t"
	if h := response.Header; h.Get("Seen") != want || h.Get("Troupe-Protocol") != "restored" {
		t.Errorf("got %v, want %q and a confirmation", h, want)
	}
}
