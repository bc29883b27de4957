//go:build full || acceptance

package main

import (
	"bytes"
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
)

func TestReshardLeavesAnotherDatabaseUnchanged(t *testing.T) {
	c := &cluster{t: t}
	path := filepath.Join(t.TempDir(), "users.db")
	c.wantFileUnchanged(path, `CREATE TABLE users (name text)`, "no tables of Troupe")
}

func TestReshardLeavesAnOlderSchemaUnchanged(t *testing.T) {
	c := &cluster{t: t}
	path := filepath.Join(t.TempDir(), "old.db")
	c.check(migrate(t.Context(), "sqlite:"+path, ""))
	c.wantFileUnchanged(path, `DROP INDEX inbox_dead_letters_entity; DELETE FROM migrations WHERE version_id > 8`, "troupe migrate")
}

// wantFileUnchanged prepares a SQLite file with a script, and expects reshard to refuse it.
func (c *cluster) wantFileUnchanged(path, script, refusal string) {
	t := c.t
	db, err := sql.Open("sqlite3", path)
	c.check(err)
	_, err = db.ExecContext(t.Context(), script)
	c.check(err)
	c.check(db.Close())
	before, err := os.ReadFile(path)
	c.check(err)

	c.want("reshard --yes sqlite:"+path+" purse 7", exitFailure, refusal)
	after, err := os.ReadFile(path)
	c.check(err)
	if !bytes.Equal(before, after) {
		t.Errorf("the file has changed: it had %d bytes, and has %d", len(before), len(after))
	}
}

func TestReshardOfAnUnknownSchema(t *testing.T) {
	c := &cluster{t: t}
	server := pgtest.New(t)
	c.want("reshard --schema typo "+server.URL()+" purse 7", exitFailure, "check the URL and --schema", "troupe migrate")
}

func TestReshardSuggestsAMissingPrefix(t *testing.T) {
	c := &cluster{t: t}
	path := filepath.Join(t.TempDir(), "game.db")
	db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	c.check(err)
	defer db.Close()
	for name, typ := range map[string]string{"quest": "workflow.quest", "mail": "task.mail", "chat": "stream.chat"} {
		_, err := shardlayout.Write(t.Context(), db, driver.TypeID{Cluster: "troupe", Type: typ}, 0, shardlayout.Record{Shards: 4})
		c.check(err)
		c.want("reshard --yes sqlite:"+path+" "+name+" 7", exitFailure, `did you mean "`+typ+`"?`)
	}
}
