//go:build full || acceptance

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

func TestEachPositionIsSettledOnceADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		db, err := sql.Open("sqlite3", filepath.Join(t.TempDir(), "test.db"))
		check(err)
		defer db.Close()
		check(app.CreateTables(t.Context(), db, schema))
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		var paid atomic.Int64
		var unfrozen atomic.Bool
		entity.Provide[Bank](sandbox, func(_ context.Context, _, account string, cents int64) error {
			if account == "13" && !unfrozen.Load() {
				return errors.New("the account is frozen")
			}
			paid.Add(cents)
			return nil
		})
		ctx, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, Positions, Settle, Nightly)
		check(err)
		volumes, err := projection.In(sandbox, Positions.From(ctx), projection.Config{
			Name: "volumes", Handler: projection.ExactlyOnce(db, addVolumes, clearVolumes),
		})
		check(err)
		api := routes(Positions.From(ctx), db)
		send := func(verb, path, body string) string {
			response := httptest.NewRecorder()
			api.ServeHTTP(response, httptest.NewRequest(verb, path, strings.NewReader(body)))
			return response.Body.String()
		}
		tradeAll := func() {
			for i := range 60 {
				send(http.MethodPost, fmt.Sprintf("/positions/%d/trades", i), `{"cents":100}`)
			}
		}
		wantPaid := func(when string, want int64) {
			t.Helper()
			if paid.Load() != want {
				t.Fatalf("%s: %d cents are paid, want %d", when, paid.Load(), want)
			}
		}

		tradeAll()
		time.Sleep(3 * time.Hour)
		_, err = Nightly.Result(ctx, "2000-01-01T02:00:00Z")
		if err == nil || !strings.Contains(err.Error(), "frozen") {
			t.Errorf("the first night has ended with %v, want the bank's error", err)
		}
		wantPaid("beside a failing account", 5900)

		unfrozen.Store(true)
		_, err = Settle.From(ctx).Restart(ctx, "2000-01-01/13")
		check(err)
		tradeAll()
		for _, id := range []string{"by-hand", "again"} {
			check(Nightly.Start(ctx, id, time.Now()))
		}
		_, err = Nightly.Result(ctx, "again")
		check(err)
		wantPaid("after a restart and two starts by hand", 6000)

		time.Sleep(24 * time.Hour)
		wantPaid("after the second night", 12000)
		check(volumes.CatchUp(ctx))
		if got := send(http.MethodGet, "/volume", ""); got != "12000\n" {
			t.Errorf("the volume is %q, want 12000", got)
		}
	})
}
