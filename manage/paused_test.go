//go:build full || acceptance

package manage_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/transport"
)

func TestTheOverviewOfAPausedNodeNamesTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := faulty.New(1)
		var handler http.Handler
		for range 2 {
			n, err := troupe.Start(t.Context(), troupe.Config{Store: db.Connect(nil).Store(), Transport: transport.Relay{}, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Kill()
			handler, err = manage.Handler(n, manage.Options{})
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		db.Begin(faulty.Outage, time.Now().Add(time.Minute))
		time.Sleep(10 * time.Second)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/cluster/overview", nil))
		var got manage.Overview
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Nodes) != 2 {
			t.Fatalf("%v: %s", err, w.Body)
		}
		if text := w.Body.String(); !strings.Contains(text, "pass through the database") || strings.Contains(text, "check its process") {
			t.Errorf("the problems are %+v", got.Problems)
		}
	})
}
