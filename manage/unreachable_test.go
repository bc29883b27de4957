//go:build full || acceptance

package manage_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

func TestReadyNamesThePortOfAnUnreachableMember(t *testing.T) {
	first, second := troupe.Address{Host: "first", Port: 7001}, troupe.Address{Host: "second", Port: 7002}
	for name, block := range map[string]func(*transport.Memory){
		"dropped":         func(m *transport.Memory) { m.Cut(second, first) },
		"refused":         func(m *transport.Memory) { m.Refuse(second, first) },
		"answers refused": func(m *transport.Memory) { m.Refuse(first, second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			network := transport.NewMemory()
			config := troupe.Config{Transport: network, Insecure: true, Store: store.NewMemory(), Log: slog.New(slog.NewTextHandler(&log, nil))}
			block(network)
			member, _ := startProbed(t, config, first)
			joiner, wantReady := startProbed(t, config, second)
			wantReady("", "Not Healthy: cannot reach a registered member on port 7001")
			wantReady(probeToken, "first:7001", "second:7002")
			network.Heal(first, second)
			network.Heal(second, first)
			time.Sleep(15 * time.Second)
			wantReady(probeToken, "OK")
			member.Kill()
			joiner.Kill()
			if n := strings.Count(log.String(), "cannot reach a registered member on port 7001"); n != 1 {
				t.Errorf("%s: the log says so %d times, want once:\n%s", name, n, &log)
			}
		})
	}
}

const probeToken = "0123456789abcdef"

// startProbed lets a node run for 10 s. wantReady checks the body of its readiness check.
func startProbed(t *testing.T, config troupe.Config, at troupe.Address) (_ *troupe.Node, wantReady func(token string, texts ...string)) {
	config.Listen = at.String()
	n, err := troupe.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	h, err := manage.Handler(n, manage.Options{Token: probeToken, RequireToken: true})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
	return n, func(token string, texts ...string) {
		t.Helper()
		r, w := httptest.NewRequest(http.MethodGet, "/ready", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		h.ServeHTTP(w, r)
		for _, text := range texts {
			if !strings.Contains(w.Body.String(), text) {
				t.Errorf("/ready is %q, want %q in it", w.Body, text)
			}
		}
	}
}
