//go:build full || acceptance

package e2e

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestSQLiteErasesEventsWithoutATemporaryFolder(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	t.Setenv("SQLITE_TMPDIR", "")
	db, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "db")})
	must(t, err)
	defer db.Close()
	owner := driver.Ownership{Shard: driver.Shard{Cluster: "c", Type: "t", ID: "0"}, Epoch: driver.Epoch{Term: 1}}
	must(t, db.Claim(ctx, owner))
	for seq := range int64(50) { // another entity's events spread these over many pages
		b := driver.Batch{Writer: "w", Number: seq + 1}
		for _, id := range []string{"a", "b"} {
			b.Writes = append(b.Writes, driver.Write{Ownership: owner, Entity: id, After: seq, Events: []driver.Record{{Seq: seq + 1, Name: "e", Data: make([]byte, 1800)}}})
		}
		must(t, db.Commit(ctx, b))
	}
	erasure := driver.Write{Ownership: owner, Entity: "a", After: 50, Prune: 51, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 51, Name: "s"}, Origin: 51}}
	must(t, db.Commit(ctx, driver.Batch{Writer: "w", Number: 51, Writes: []driver.Write{erasure}}))
	found, err := db.Load(ctx, erasure.TypeID(), []driver.Query{{Entity: "a", Limit: 100}})
	must(t, err)
	if left := len(found[0].Events); left > 0 {
		t.Errorf("%d events are left", left)
	}
}

func TestOnlyANewStoreIsLoggedAsCreated(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	for _, isNew := range []bool{true, false} {
		db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		must(t, err)
		var log bytes.Buffer
		must(t, startup.Check(t.Context(), db, "c", false, slog.New(slog.NewTextHandler(&log, nil))))
		must(t, db.Close())
		if strings.Contains(log.String(), "created a new, empty store") != isNew {
			t.Errorf("the store is new: %v; the log: %q", isNew, &log)
		}
	}
}
