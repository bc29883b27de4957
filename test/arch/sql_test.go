package arch

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestSQLStepsAndTheOutboxLinkNoDriver(t *testing.T) {
	linked := goList(t, `{{with .Module}}{{.Path}}{{end}}`, module+"/sqlstep", module+"/outbox")
	for _, driver := range []string{"github.com/jackc/pgx/v5", "github.com/ncruces/go-sqlite3"} {
		if slices.Contains(linked, driver) {
			t.Errorf("sqlstep and outbox link %s", driver)
		}
	}
}

func TestEachPackageWithPgxLinksItsDurabilityCheck(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, at := range []string{"/sqlstep/pgxstep", "/outbox/pgxoutbox", "/store/postgres"} {
		if !slices.Contains(goList(t, `{{.ImportPath}}`, module+at), module+"/internal/storage/pgxconfirm") {
			t.Errorf("%s does not link pgxconfirm", at)
		}
	}
}
