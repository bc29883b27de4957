package arch

import (
	"slices"
	"testing"
)

func TestSQLStepsAndTheOutboxLinkNoDriver(t *testing.T) {
	linked := goList(t, `{{with .Module}}{{.Path}}{{end}}`, module+"/sqlstep", module+"/outbox")
	for _, driver := range []string{"github.com/jackc/pgx/v5", "github.com/ncruces/go-sqlite3"} {
		if slices.Contains(linked, driver) {
			t.Errorf("sqlstep and outbox link %s", driver)
		}
	}
}
