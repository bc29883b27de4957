//go:build full || acceptance

package sockets

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestTheModuleInNode(t *testing.T) {
	node := tier.Program(t, "node")
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	api := gateway.Authenticated(func(r *http.Request, _ gateway.Call) (player, error) {
		if !slices.Contains([]string{"", "b=%20&a"}, r.URL.RawQuery) || r.RequestURI != r.URL.RequestURI() {
			t.Errorf("the query has become %q in %q", r.URL.RawQuery, r.RequestURI)
		}
		return player{Name: strings.TrimLeft(strings.TrimPrefix(r.Header.Get("Sec-WebSocket-Protocol"), "bearer"), ", ")}, nil
	})
	for path, g := range map[string]*game{"/stored/{id}": guardedStored, "/memory/{id}": guardedInMemory} {
		gateway.Socket(api, path, must(g.In(sandbox)), []entity.Operation[room]{g.say, g.ban, g.board, g.said, g.move, g.write, g.text}, gateway.Reauthorize())
	}
	var attempts atomic.Int64
	typing, operations := withTyping(func(int) bool { return attempts.Add(1)%4 == 1 })
	gateway.Socket(api, "/typing/{id}", must(typing.In(sandbox)), append(operations, typing.seat), gateway.Reauthorize())
	provided, operations := withProviders(func(n int) bool {
		time.Sleep(time.Duration(n) * time.Millisecond)
		return n < 0
	})
	gateway.Socket(api, "/provided/{id}", must(provided.In(sandbox)), operations, gateway.Reauthorize())
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc("/guarded", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	mux.HandleFunc("/stored/signed", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "b=%20&a" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		api.ServeHTTP(w, r)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, node, "--experimental-websocket", "testdata/module_test.mjs", server.URL).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
