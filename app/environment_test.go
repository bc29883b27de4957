package app

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
)

func TestAnIgnoredDatabaseVariableRefusesANewFile(t *testing.T) {
	drivers.Stores["sqlite"] = drivers.Store{Open: func(context.Context, string) (store.Store, error) { return store.NewMemory(), nil }}
	defer delete(drivers.Stores, "sqlite")
	t.Chdir(t.TempDir())
	const url = "=postgres://ann:" + password + "@db/shop"
	for _, tt := range []struct {
		environ, want string
		configure     func(*Config)
	}{
		{environ: "DATABASE_URL" + url, want: "DATABASE_URL"},
		{environ: "DATABASE_URL" + url + " PGHOST=db TROUPE_STORE=", want: "DATABASE_URL"},
		{environ: "POSTGRES_URL" + url, want: "POSTGRES_URL"},
		{environ: "HEROKU_POSTGRESQL_RED_URL" + url, want: "HEROKU_POSTGRESQL_RED_URL"},
		{environ: "PGHOST=db", want: "PGHOST"},
		{environ: "DATABASE_URL= REDIS_URL=redis://cache"},
		{environ: "DATABASE_URL" + url + " TROUPE_STORE=sqlite:shop.db"},
		{environ: "DATABASE_URL" + url + " TROUPE_STORE=none"},
		{environ: "DATABASE_URL" + url, configure: func(c *Config) { c.Node.Store = store.NewMemory() }},
		{environ: "DATABASE_URL" + url, configure: func(c *Config) { c.Database = Database{} }},
	} {
		c, err := Service{Name: "shop", Configure: func(c *Config) error {
			if tt.configure != nil {
				tt.configure(c)
			}
			return nil
		}}.Load(nil, strings.Fields(tt.environ))
		must(t, err)
		got := fmt.Sprint((&process{Config: c}).openStore(t.Context()))
		refused := strings.Contains(got, `-store "$`+tt.want+`"`) && strings.Contains(got, "-store sqlite:shop.db")
		if tt.want == "" && got != "<nil>" || tt.want != "" && !refused || strings.Contains(got, password) {
			t.Errorf("%s: opening the store gives %q; want a refusal because of %q", tt.environ, got, tt.want)
		}
	}
}

// A test cannot hide the time zone databases of the system and of the Go installation.
func TestTimeZonesAreEmbedded(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, pkg := range []string{".", "../deliver/cron"} {
		linked, err := exec.CommandContext(t.Context(), "go", "list", "-deps", pkg).Output()
		if err != nil || !strings.Contains(string(linked), "\ntime/tzdata\n") {
			t.Errorf("%s does not link time/tzdata: %v", pkg, err)
		}
	}
}
