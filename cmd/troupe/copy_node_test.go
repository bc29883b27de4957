//go:build full || acceptance

package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/workflow"
)

// Keys, messages, reminders, limited tasks, runs and streams are open at the copy. One read model moves
// with its offsets, and another is rebuilt.
func copyKeepsOpenWork(c *copying) {
	r := newResharding(c.T, "", c.source(), true)
	ids := purseIDs(5)
	n, purses, runs := r.startAll(4)
	before := r.newReadModel()
	before.join(n, purses, "moved")
	before.join(n, purses, "rebuilt")
	r.pay(purses, ids, "first", 1)
	before.wantInOrder("moved", ids, 1)
	before.wantInOrder("rebuilt", ids, 1)
	cursors := r.leaveOpenWork(purses, runs, ids)
	r.stop(n)
	recorded := r.recordedBuild()
	c.check(r.db.Close())

	c.command(0)
	after := r.newReadModel()
	after.exec(`DROP TABLE seen; ATTACH ` + fmt.Sprintf("'%s'", strings.ReplaceAll(before.path(), "'", "''")) + ` AS old;
		CREATE TABLE main.seen AS SELECT * FROM old.seen WHERE projection = 'moved';` + pgtables.Offsets + `;
		INSERT INTO main.troupe_offsets SELECT * FROM old.troupe_offsets WHERE projection LIKE '%/moved'; DETACH old`)
	r.db = c.target()
	r.equal("the recorded build", r.recordedBuild(), recorded)
	r.gate.Store(true)
	n, purses, runs = r.startAll(0)
	after.join(n, purses, "moved")
	c.check(after.join(n, purses, "rebuilt").Rebuild(r.ctx))
	r.finishOpenWork(purses, runs, ids, cursors)
	after.wantInOrder("moved", ids, 6)
	after.wantInOrder("rebuilt", ids, 6)
}

// recordedBuild returns the ID of the declarations that the latest node has stored.
func (r *resharding) recordedBuild() string {
	records := builds.Store{DB: r.db, Cluster: r.name}
	v, err := records.View(r.ctx)
	if err != nil || len(v.Entries) == 0 {
		r.Fatalf("no build is recorded: %v", err)
	}
	b, err := records.Load(r.ctx, v.Entries[len(v.Entries)-1].ID)
	if err != nil || b == nil || !b.Hosts("purse") {
		r.Fatalf("the recorded build is %+v with the error %v, want one with the type purse", b, err)
	}
	return b.ID()
}

// leaveOpenWork returns where each run's stream has been read to.
func (r *resharding) leaveOpenWork(purses *entity.Client[int], runs *workflow.Runs[string, int], ids []string) map[string]int64 {
	cursors := map[string]int64{}
	r.each(ids, func(id string) error { return runs.Start(r.ctx, id, id) })
	for _, id := range ids {
		for chunk, err := range purseNotes.Read(r.ctx, runs, id, 0) {
			r.check(err)
			cursors[id] = chunk.Cursor
			if chunk.Value == "before" {
				break
			}
		}
	}
	r.each(ids, func(id string) error {
		_, err := planPurse(r.ctx, purses, id, 0)
		return errors.Join(err, payPurse.SendDurable(r.ctx, purses, id, 100_000))
	})
	return cursors
}

func (r *resharding) finishOpenWork(purses *entity.Client[int], runs *workflow.Runs[string, int], ids []string, cursors map[string]int64) {
	r.pay(purses, ids, "first", 1)
	r.pay(purses, ids, "second", 10)
	r.wantCents(purses, ids, 111_111)
	for _, id := range ids {
		last := ""
		for chunk, err := range purseNotes.Read(r.ctx, runs, id, cursors[id]) {
			r.check(err)
			last = chunk.Value
		}
		r.equal("the last chunk of "+id, last, "after")
	}
}

func (m readModel) path() (file string) {
	m.check(m.sql.QueryRowContext(m.ctx, `SELECT file FROM pragma_database_list`).Scan(&file))
	return file
}
