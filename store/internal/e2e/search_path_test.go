//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres"
)

func TestSearchPathIsComparedAfterAnOutageAtTheStart(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]error{"": nil, "&search_path=production": troupe.ErrRefused} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			url := pgtest.New(t).URL()
			open := func(url string) *postgres.Store {
				db, err := postgres.Open(ctx, postgres.Config{URL: url})
				must(t, err)
				t.Cleanup(func() { _ = db.Close() })
				return db
			}
			must(t, startNode(t, open(url+path)).Leave(ctx))
			db := open(url)
			blocker, err := pgx.Connect(ctx, url)
			must(t, err)
			_, err = blocker.Exec(ctx, `BEGIN; LOCK TABLE troupe.leases`)
			must(t, err)
			n, err := troupe.Start(ctx, troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
			must(t, err)
			t.Cleanup(n.Kill)
			must(t, blocker.Close(ctx))
			err = n.WhenUp(ctx)
			if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "search_path") {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}
