//go:build full || acceptance

package e2e

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/inboxtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestKeysAreKeptInMemory(t *testing.T) { inboxtest.RunKeptKeys(t, store.NewMemory()) }

func TestKeysAreKeptInEveryEncodingOfSQLite(t *testing.T) {
	for _, encoding := range []string{"UTF-8", "UTF-16le", "UTF-16be"} {
		t.Run(encoding, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			own, err := sql.Open("sqlite3", path)
			if err != nil {
				t.Fatal(err)
			}
			_, err = own.ExecContext(t.Context(), `PRAGMA encoding = '`+encoding+`'; CREATE TABLE customers (name)`)
			if err := errors.Join(err, own.Close()); err != nil {
				t.Fatal(err)
			}
			db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			inboxtest.RunKeptKeys(t, db)
		})
	}
}
