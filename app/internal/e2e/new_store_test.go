//go:build full || acceptance

package e2e

import (
	"os"
	"testing"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/entities/builds"
)

// startService runs a service in the current directory until its build is recorded.
func startService(t *testing.T, name string, flags ...string) error {
	t.Helper()
	n, _, stop, err := app.Embed(t.Context(), app.Service{Name: name}, append(flags, "-listen", "127.0.0.1:0", "-log", "error")...)
	if err != nil {
		return err
	}
	client, err := purses.Join(n.Node, n.Sharding)
	succeed(t, err)
	_, err = payIn(t.Context(), client, "ann", 1)
	succeed(t, err)
	waitUntil(t, "the record of the build", func() bool {
		v, _ := builds.Store{DB: n.Store(), Cluster: n.Name()}.View(t.Context())
		return len(v.Entries) > 0
	})
	return stop()
}

func wantNoFile(t *testing.T, name string) {
	t.Helper()
	if _, err := os.Stat(name); err == nil {
		t.Errorf("the refused start has created %s", name)
	}
}

func TestADatabaseVariableRefusesANewDefaultFile(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("DATABASE_URL", "postgres://ann@db/shop")
	mentions(t, startService(t, "shop"), `-store "$DATABASE_URL"`, "-store sqlite:shop.db")
	wantNoFile(t, "shop.db")
	succeed(t, startService(t, "shop", "-store", "sqlite:shop.db"))
	succeed(t, startService(t, "shop")) // the file has the service's data now
}

func TestARenamedServiceRefusesANewDefaultFile(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, os.WriteFile("notes.db", []byte("no store of Troupe"), 0o600))
	succeed(t, startService(t, "shop"))
	mentions(t, startService(t, "market"), "-store sqlite:shop.db -cluster shop", "-store sqlite:market.db")
	wantNoFile(t, "market.db")
	succeed(t, startService(t, "market", "-store", "sqlite:shop.db", "-cluster", "shop"))
	succeed(t, startService(t, "market", "-store", "sqlite:market.db"))
	succeed(t, startService(t, "market"))
}
