//go:build full || acceptance

package growth

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
)

// keysBesideMessages gives one entity 5,000 expired keys and as many messages and dead letters, of which 1,000 have those keys.
const keysBesideMessages = `
CREATE TEMPORARY TABLE numbers AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) SELECT i FROM n;
INSERT INTO journal_results (cluster, type, entity, key, expires, data) SELECT 'c', 't', 'e', 'key:order-' || i, EXPIRED, CAST('' AS BLOB) FROM numbers;
INSERT INTO inbox_messages (cluster, type, entity, recipient, due, sent, key, metadata, data)
SELECT 'c', 't', 'e', CAST('e' AS BLOB), 0, 1, CAST('order-' || (i * 10) AS BLOB), '', CAST('' AS BLOB) FROM numbers;
INSERT INTO inbox_dead_letters (cluster, type, entity, recipient, due, sent, key, metadata, data, reply_to, reminder, repeat, attempts, error)
SELECT 'c', 't', 'e', CAST('e' AS BLOB), 0, 1, CAST('order-' || (i * 10 - 1) AS BLOB), '', CAST('' AS BLOB), '', '', '', 1, '' FROM numbers`

func expireBesideMessages(t *testing.T, db driver.Journal) {
	for _, want := range []int{5000, 0} {
		if n, err := db.ExpireResults(t.Context(), 5000); n != want || err != nil {
			t.Errorf("the cleanup passes %d keys (%v), want %d", n, err, want)
		}
	}
	kept, err := db.ResultKeys(t.Context(), driver.TypeID{Cluster: "c", Type: "t"}, "e", "", 5000)
	if len(kept) != 1000 || err != nil {
		t.Errorf("%d keys are kept (%v), want 1000", len(kept), err)
	}
}

func TestCleanupKeepsOnlyTheKeysOfMessagesAndPassesThemOnce(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "db")
		db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		check(t, err)
		defer db.Close()
		direct, err := sql.Open("sqlite3", path)
		check(t, err)
		defer direct.Close()
		_, err = direct.ExecContext(t.Context(), strings.ReplaceAll(keysBesideMessages, "EXPIRED", "1"))
		check(t, err)
		expireBesideMessages(t, db)
	})
	t.Run("postgres", func(t *testing.T) {
		d := newDatabase(t)
		db := d.open(t)
		d.exec(t, `VACUUM ANALYZE`)
		_, err := db.ExpireResults(t.Context(), 1) // the trigger is planned for empty tables
		check(t, err)
		d.exec(t, `SET search_path = troupe;`+strings.NewReplacer("EXPIRED", "now()", "BLOB", "bytea").Replace(keysBesideMessages))
		if c := d.measure(t, func() { expireBesideMessages(t, db) }); c.buffers > 15*5000 {
			t.Errorf("5,000 keys cost %d buffers, want at most 15 each", c.buffers)
		}
	})
}

// Without the index, the trigger would read all messages of an entity for each of its keys.
func TestCleanupWaitsForTheIndexesOfKeys(t *testing.T) {
	d := newDatabase(t)
	db := d.open(t)
	d.exec(t, `SET search_path = troupe;`+strings.NewReplacer("EXPIRED", "now()", "BLOB", "bytea").Replace(keysBesideMessages))
	for _, index := range []string{"inbox_messages_key", "inbox_dead_letters_key"} {
		d.exec(t, `UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'troupe.`+index+`'::regclass`)
		if n, err := db.ExpireResults(t.Context(), 10); n != 0 || err != nil {
			t.Errorf("while %s is being built, the cleanup passes %d keys (%v)", index, n, err)
		}
		d.exec(t, `REINDEX INDEX troupe.`+index)
	}
	expireBesideMessages(t, db)
}
