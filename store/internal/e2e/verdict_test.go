//go:build full || acceptance

package e2e

import (
	"path/filepath"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/internal/testing/verdicttest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestVerdictLogOnSQLite(t *testing.T) {
	tier.Need(t, tier.Processes)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "db")
	verdicttest.Run(t, func(t *testing.T) store.Leases {
		db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		must(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}, verdicttest.Coordinator, verdicttest.Ring)
}

func TestVerdictLogOnPostgreSQL(t *testing.T) {
	t.Parallel()
	// The nodes of all three setups would use up the connections of one server.
	var running sync.WaitGroup
	for _, setup := range []verdicttest.Setup{verdicttest.Coordinator, verdicttest.Ring, verdicttest.Relay} {
		running.Go(func() {
			t.Run(string(setup), func(t *testing.T) { verdicttest.Run(t, postgresOpener(pgtest.New(t).URL()), setup) })
		})
	}
	running.Wait()
}

func postgresOpener(url string) func(*testing.T) store.Leases {
	return func(t *testing.T) store.Leases {
		db, err := postgres.Open(t.Context(), postgres.Config{URL: url})
		must(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
}
