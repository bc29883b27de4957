package sqlite

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3/driver"
)

// On Unix a Windows path is an ordinary file name, so the file shows what SQLite read in the URI.
func TestPathSurvivesTheURI(t *testing.T) {
	t.Chdir(t.TempDir())
	paths := []string{filepath.Join(t.TempDir(), "a b#%41é.db")}
	if runtime.GOOS != "windows" {
		paths = append(paths, `C:\data\a.db`, `\\host\share\a.db`, `\\?\C:\a.db`)
	}
	for _, path := range paths {
		db, err := driver.Open(source(path, time.Second))
		if err != nil {
			t.Fatal(err)
		}
		var full bool
		if err := db.QueryRowContext(t.Context(), `PRAGMA fullfsync`).Scan(&full); err != nil || !full {
			t.Errorf("%s: fullfsync = %v, %v; want it on", path, full, err)
		}
		db.Close()
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
	}
}

func TestApplicationsMigrationsTable(t *testing.T) {
	for _, columns := range []string{`'users' AS name`, `1 AS id, 42 AS version_id, 1 AS is_applied`} {
		path := filepath.Join(t.TempDir(), "app.db")
		app, err := driver.Open(source(path, time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer app.Close()
		if _, err := app.ExecContext(t.Context(), `CREATE TABLE migrations AS SELECT `+columns); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			s, err := Open(t.Context(), Config{Path: path})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Acquire(t.Context(), "l", "a", time.Hour); err != nil {
				t.Error(err)
			}
			s.Close()
		}
		var rows int
		if err := app.QueryRowContext(t.Context(), `SELECT count(*) FROM migrations`).Scan(&rows); err != nil || rows != 1 {
			t.Errorf("the application's table has %d rows, %v; want 1", rows, err)
		}
	}
}
