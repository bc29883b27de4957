package main

import (
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func TestStory(t *testing.T) {
	var out strings.Builder
	if err := play(t.Context(), &out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"snapshot at event 100 and 3 later", "balance 1270 after 103 events", "same key: balance 1270"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}

func TestHTTP(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := accounts.In(sandbox)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ op, key, amount, want string }{
		{"deposit", "k", "5", `200 {"balance":5}`},
		{"deposit", "k", "6", "400"},
		{"withdraw", "k", "5", "400"},
		{"withdraw", "", "6", "409"},
		{"deposit", "", "9223372036854775807", "400"},
		{"deposit", "", "-1", "400"},
		{"deposit", "", "1.5", "400"},
		{"deposit", "", "1}{", "400"},
		{"deposit", "", "1" + strings.Repeat(" ", maxBody), "413"},
		{"transfer", "", "1,\"to\":\"Zo\xeb\"", `400 {"error":"the body must be UTF-8`},
		{"transfer", "", `1,"to":"Zo\ud83d"`, "400"},
		{"transfer", "", `1,"to":"Zo\ufffd"`, "400"},
		{"withdraw", "", "2", `200 {"balance":3}`},
		{"transfer", "t", `1,"to":"b"`, `200 {"balance":2}`},
		{"transfer", "t", `1,"to":"b"`, `200 {"balance":2}`},
		{"transfer", "t", `1,"to":"c"`, "400"},
		{"transfer", "", `3,"to":"b"`, "409"},
		{"transfer", "", `1,"to":"a"`, "400"},
		{"transfer", "", "1", "400"},
		{"pay", "p", `1,"to":"b"`, `200 {"balance":1}`},
		{"pay", "p", `1,"to":"b"`, `200 {"balance":1}`},
		{"pay", "", `2,"to":"b"`, "409"},
		{"pay", "", `1,"to":"a"`, "400"},
		{"deposit", "k", "5", `200 {"balance":5}`},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/accounts/a/"+tt.op, strings.NewReader(`{"amount":`+tt.amount+"}"))
		r.Header.Set("Idempotency-Key", tt.key)
		w := httptest.NewRecorder()
		routes(client).ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, w.Body); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%.30v: got %s", tt, got)
		}
	}
}

func TestTransferToAFullAccountIsRefunded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, _ := accounts.In(sandbox)
		_, _ = deposit(t.Context(), client, "full", math.MaxInt64)
		_, _ = deposit(t.Context(), client, "a", 5)
		_, _ = transfer(t.Context(), client, "a", sent{"full", 2})
		synctest.Wait()
		if got, err := summarize(t.Context(), client, "a", entity.None{}); got.Balance != 5 || got.Seq != 3 {
			t.Errorf("got %+v, %v; want balance 5 after 3 events", got, err)
		}
	})
}

// The released program read no TROUPE_* variable, so an unknown one must not stop it.
func TestUnknownVariableIsOnlyAWarning(t *testing.T) {
	var log strings.Builder
	s := service
	s.Configure = func(c *app.Config) error {
		c.Node.Log = slog.New(slog.NewTextHandler(&log, nil))
		return nil
	}
	if _, err := s.Load([]string{"node", "0"}, []string{"TROUPE_TEAM=payments"}); err != nil || !strings.Contains(log.String(), "TROUPE_TEAM is not a setting") {
		t.Errorf("Load returned %v and logged %q; want a warning", err, &log)
	}
}

func TestTheStatusTellsWhetherAPaymentMayHaveBeenMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := storetest.NewFaulty(store.NewMemory())
		join := func(n *troupe.Node) (*entity.Client[Account], error) { return accounts.Join(n) }
		cluster := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db })
		wantDeposit := func(want int) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/accounts/a/deposit", strings.NewReader(`{"amount":1}`))
			w := httptest.NewRecorder()
			routes(cluster.App(0)).ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
			}
		}
		wantDeposit(http.StatusOK)
		db.Set(storetest.LoseRequest)
		wantDeposit(http.StatusGatewayTimeout)
	})
	if got := statusOf(deliver.ErrBacklog); got != http.StatusServiceUnavailable {
		t.Errorf("a full inbox: got %d, want 503", got)
	}
}
