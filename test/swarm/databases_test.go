package swarm

import (
	"database/sql"
	"path/filepath"
	"testing"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/store/driver"
)

// openSQL opens an application's database. It has one connection, since a wait for SQLite's lock would stop virtual time.
func openSQL(t *testing.T, schema string) *sql.DB {
	db, err := sql.Open("sqlite3", "file:"+filepath.ToSlash(t.TempDir())+"/db?_pragma=synchronous(off)&_pragma=journal_mode(memory)")
	if err == nil {
		db.SetMaxOpenConns(1)
		_, err = db.ExecContext(t.Context(), schema)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// messages returns all stored messages and reminders. It reads the memory store without faults.
func (sim *simulation) messages() []driver.Message {
	return allPages(func(last driver.Message) ([]driver.Message, error) {
		return sim.db.Messages(sim.ctx, "troupe", last.Position, driver.MaxPage)
	})
}

func allPages(after func(last driver.Message) ([]driver.Message, error)) (all []driver.Message) {
	for last := (driver.Message{}); ; last = all[len(all)-1] {
		page, _ := after(last) // it fails only when the simulation has ended
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
	}
}
