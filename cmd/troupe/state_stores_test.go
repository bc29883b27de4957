//go:build full || acceptance

package main

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
)

func sqliteURL(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "troupe.db") }

func TestAnOperatorMendsBadRecords(t *testing.T) {
	useToken(t)
	others := tier.Size(20, 10_000)
	t.Run("memory", func(t *testing.T) { withRepairCluster(t, func(d *repairCluster) { mendBadRecords(d, others) }) })
	t.Run("sqlite", func(t *testing.T) { mendBadRecords(repairClusterOn(t, sqliteURL(t)), others) })
	t.Run("postgres", func(t *testing.T) { mendBadRecords(repairClusterOn(t, pgtest.New(t).URL()), others) })
}

// mendBadRecords has a duplicate, an oversized key and two damaged records, of which the backup has one.
func mendBadRecords(d *repairCluster, others int) {
	url, old := sqliteURL(d.t), newCustomers(false)
	backup := repairClusterOn(d.t, url)
	backup.deploy(1, old.Type)
	backup.want(`call customer damaged register "d@x"`, 0)
	backup.stop()
	ctx, ring := d.t.Context(), driver.TypeID{Cluster: "repairs", Type: "customer"}
	found, err := backup.store.Load(ctx, ring, []driver.Query{{Entity: "damaged", Limit: 1, Snapshot: true}})
	d.check(err)
	addByte(&found[0].Snapshot.Record)

	d.deploy(1, old.Type)
	owner := driver.Ownership{Shard: ring.Shard("damage"), Epoch: driver.Epoch{Term: 1}}
	d.check(d.store.Claim(ctx, owner))
	d.check(d.store.Commit(ctx, driver.Batch{Writer: "damage", Number: 1, Writes: []driver.Write{
		{Ownership: owner, Entity: "damaged", Snapshot: &found[0].Snapshot}, {Ownership: owner, Entity: "lost", Snapshot: &found[0].Snapshot},
	}}))
	long := strings.Repeat("x", 600)
	for id, email := range map[string]string{"ann": "a@x", "twin": "a@x", "long": long} {
		d.want(fmt.Sprintf("call customer %s register %q", id, email), 0)
	}
	const writers = 20
	each := others / writers
	var filling sync.WaitGroup
	for w := range writers {
		filling.Go(func() {
			for i := range each {
				id := fmt.Sprint("user-", w, "-", i)
				_, err := old.register(ctx, old.From(d.ctx), id, id)
				d.is(err, nil)
			}
		})
	}
	filling.Wait()

	k := newCustomers(true)
	d.deploy(1, k.Type)
	for _, id := range []string{"twin", "long", "damaged", "lost"} {
		d.await("indexes", id)
	}
	d.set("customer twin", strings.Replace(d.want("state get customer twin", 0), "a@x", "b@x", 1), 0)
	d.set("customer long", strings.Replace(d.want("state get customer long", 0), long, "c@x", 1), 0)
	d.want("state restore -y customer damaged lost --from "+url, exitFailure, `"lost": the backup has no such entity`, "1 of 2 are done")
	d.want("state erase -y customer lost", 0)
	d.await("indexes", "ready")
	d.await("indexes find customer email a@x", "ann")
	owners := d.owners(k)
	d.equal("entries", len(owners), 4+writers*each)
	d.equal("the mended ones", owners[:4], []string{"ann", "twin", "long", "damaged"})
	d.want(`call customer lost register "d@x"`, exitRejected, "duplicate")
	d.want(`call customer lost register "e@x"`, 0)
	d.stop()
}

func TestRestoreDecryptsAndUpcasts(t *testing.T) {
	withRepairCluster(t, func(d *repairCluster) {
		url, codec := sqliteURL(t), entity.Codec(new(vault))
		backup := repairClusterOn(d.t, url)
		backup.deploy(1, newCustomers(false, codec).Type)
		for _, id := range []string{"ann", "bob", "cat"} {
			backup.want("call customer "+id+" deposit 5", 0)
		}
		backup.want("state erase -y customer cat", 0)
		backup.stop()
		inCents := entity.Upcast("state", func(c customer) customer { return customer{c.Email, 100 * c.Balance} })
		d.deploy(2, newCustomers(true, codec, entity.StateName("cents"), inCents).Type)
		d.want("call customer ann deposit 1", 0)
		d.want("state restore -y customer ann bob --from "+url, 0, "state.Balance: 1 -> 500", `state: (none) -> {"Email":"","Balance":500}`)
		d.want("call customer bob deposit 1", 0, "501")
		d.want("state restore -y customer cat --from "+url, exitFailure, "no such entity")
		d.want("state restore -y customer ann --from "+url+"x", exitFailure, "no such file")
	})
}

const erasedAddress = "ann@example.org"

// eraseAPerson puts the address into earlier states, an index, a reply and a dead letter. The query age makes the replies older by a day and a key's grace period.
func eraseAPerson(t *testing.T, url, tables, age string) {
	d := repairClusterOn(t, url)
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].OpenSQL(url)
	d.check(err)
	defer db.Close()
	k := newCustomers(true, entity.Changes())
	d.deploy(1, k.Type)
	d.want(fmt.Sprintf("call customer 17 register %q --key sign-up", erasedAddress), 0)
	d.want(`call customer 18 register "bob@example.org"`, 0)
	d.check(k.refuse.SendDurable(d.ctx, k.From(d.ctx), "17", erasedAddress))
	d.await("dead-letters", "refused")
	holding := func(text string) (found []string) {
		for table := range strings.FieldsSeq(dumpOf(d, db, tables)) {
			if strings.Contains(dumpOf(d, db, "SELECT * FROM "+table), text) {
				found = append(found, strings.TrimPrefix(table, "troupe."))
			}
		}
		return found
	}
	if before := holding(erasedAddress); len(before) < 5 {
		d.t.Errorf("the address is only in %v", before)
	}
	d.deploy(1, newCustomers(false).Type)
	d.want("state erase -y customer 17", 0, "dead letters deleted: 1")
	d.stop()
	d.equal("at once", holding(erasedAddress), []string{"journal_results"})
	dumpOf(d, db, age)
	_, err = d.store.ExpireResults(t.Context(), 100) // as a node does each minute
	d.check(err)
	d.equal("after a day", holding(erasedAddress), []string(nil))
	d.equal("another person stays", slices.Contains(holding("bob@example.org"), "journal_snapshots"), true)
}

func dumpOf(d *repairCluster, db *sql.DB, query string) string {
	rows, err := db.QueryContext(d.t.Context(), query)
	d.check(err)
	defer rows.Close()
	columns, err := rows.Columns()
	d.check(err)
	var dump strings.Builder
	for rows.Next() {
		cells := make([]any, len(columns))
		for i := range cells {
			cells[i] = new(any)
		}
		d.check(rows.Scan(cells...))
		for _, cell := range cells {
			fmt.Fprintf(&dump, "%s ", *cell.(*any))
		}
	}
	d.check(rows.Err())
	return dump.String()
}

func TestADumpLacksAnErasedPerson(t *testing.T) {
	useToken(t)
	t.Run("sqlite", func(t *testing.T) {
		eraseAPerson(t, sqliteURL(t), `SELECT name FROM sqlite_master WHERE type = 'table'`, `UPDATE journal_results SET expires = expires - 86430000000`)
	})
	t.Run("postgres", func(t *testing.T) {
		eraseAPerson(t, pgtest.New(t).URL(), `SELECT 'troupe.' || tablename FROM pg_tables WHERE schemaname = 'troupe'`,
			`UPDATE troupe.journal_results SET expires = expires - interval '24 hours 30 seconds'`)
	})
}
