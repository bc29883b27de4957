//go:build full || acceptance

package e2e

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestStartRefusesANewClusterBesideAnother(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) (store.Store, error){
		"SQLite": func(t *testing.T) (store.Store, error) {
			return sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "troupe.db")})
		},
		"PostgreSQL": func(t *testing.T) (store.Store, error) {
			return postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, err := open(t)
			must(t, err)
			defer db.Close()
			run := func(c troupe.Config) error {
				c.Store, c.Log = db, slog.New(slog.DiscardHandler)
				node, err := troupe.Start(t.Context(), c)
				if err == nil {
					must(t, node.WhenUp(t.Context()))
					must(t, node.Leave(t.Context()))
				}
				return err
			}
			must(t, run(troupe.Config{}))
			for _, allowed := range []string{"", "other"} { // a refused start leaves nothing that admits the next
				text := fmt.Sprint(run(troupe.Config{Name: "shop", NewCluster: allowed}))
				if !strings.Contains(text, `"troupe"`) || !strings.Contains(text, "Config.NewCluster") {
					t.Errorf("NewCluster %q: got %s, want a refusal that names the old cluster and the remedy", allowed, text)
				}
			}
			must(t, run(troupe.Config{Name: "shop", NewCluster: "shop"}))
			must(t, run(troupe.Config{Name: "shop"}))
			must(t, run(troupe.Config{}))
		})
	}
}
