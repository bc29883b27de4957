package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A copying is an SQLite file, and a schema of its own in PostgreSQL.
type copying struct {
	*testing.T
	ctx               context.Context
	server            *postgrestest.Server
	path, url, schema string
	firstValue        []byte // of the first entity that seed stores
}

func newCopying(t *testing.T, server *postgrestest.Server) *copying {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return &copying{t, ctx, server, filepath.Join(t.TempDir(), "a ?#%.db"), server.URL(), `Sché"ma $1` + rand.Text(), nil}
}

func (c *copying) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *copying) equal(what string, got, want any) {
	c.Helper()
	gotLines, wantLines := strings.Split(fmt.Sprint(got, "\n"), "\n"), strings.Split(fmt.Sprint(want, "\n"), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			c.Fatalf("%s:\ngot  %.2000s\nwant %.2000s", what, gotLines[i], wantLines[i])
		}
	}
}

func (c *copying) contains(got any, texts ...string) {
	c.Helper()
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(got), text) {
			c.Fatalf("%q is missing in:\n%v", text, got)
		}
	}
}

// command runs troupe copy, and returns its output.
func (c *copying) command(code int, flags ...string) string {
	c.Helper()
	var out strings.Builder
	args := append([]string{"copy", "sqlite:" + c.path, c.url, "--schema", c.schema}, flags...)
	if got := run(c.ctx, nil, args, nil, &out, &out); got != code {
		c.Fatalf("exit code %d, want %d:\n%s", got, code, &out)
	}
	return out.String()
}

// copyWith runs a copy that change may observe or disturb.
func (c *copying) copyWith(ctx context.Context, change func(*storecopy.Copy)) error {
	c.Helper()
	from, err := drivers.Stores["sqlite"].OpenSource(c.ctx, "sqlite:"+c.path)
	c.check(err)
	defer from.Close()
	to, err := drivers.Stores["postgres"].OpenTarget(c.ctx, c.url, c.schema, time.Minute)
	c.check(err)
	defer to.Close()
	job := storecopy.Copy{From: from, To: to, Progress: func(string, int64, int64) {}}
	change(&job)
	_, err = job.Run(ctx)
	return err
}

// during runs a copy, and f at the first row of a step.
func (c *copying) during(step string, f func()) error {
	c.Helper()
	return c.copyWith(c.ctx, func(job *storecopy.Copy) {
		job.Progress = func(now string, done, _ int64) {
			if now == step && done == 1 {
				f()
			}
		}
	})
}

func (c *copying) source() *sqlite.Store {
	c.Helper()
	db, err := sqlite.Open(c.ctx, sqlite.Config{Path: c.path})
	c.check(err)
	c.Cleanup(func() { _ = db.Close() }) // most tests have closed it
	return db
}

func (c *copying) config() postgres.Config {
	return postgres.Config{URL: c.url, Schema: c.schema, Timeout: time.Minute}
}

func (c *copying) target() *postgres.Store {
	c.Helper()
	db, err := postgres.Open(c.ctx, c.config())
	c.check(err)
	c.Cleanup(func() { _ = db.Close() }) // never fails
	return db
}

func (c *copying) wantNoNodeStarts() {
	c.Helper()
	for _, noMigrate := range []bool{false, true} {
		config := c.config()
		config.NoMigrate = noMigrate
		_, err := postgres.Open(c.ctx, config)
		c.contains(err, `"troupe copy" into this schema is running or was interrupted`)
	}
	c.contains(postgres.Migrate(c.ctx, c.config()), "is running or was interrupted")
}

// inFile and inSchema execute statements, and return the first column of the last query, if any.
func (c *copying) inFile(statements, query string) []string {
	c.Helper()
	db, err := drivers.Stores["sqlite"].OpenSQL("sqlite:" + c.path)
	c.check(err)
	return c.execute(db, statements, query)
}

func (c *copying) inSchema(statements, query string) []string {
	c.Helper()
	db, err := drivers.Stores["postgres"].OpenSQL(c.url)
	c.check(err)
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(c.ctx, `SET search_path = `+pgx.Identifier{c.schema}.Sanitize())
	c.check(err)
	return c.execute(db, statements, query)
}

func (c *copying) execute(db *sql.DB, statements, query string) (values []string) {
	c.Helper()
	defer db.Close()
	if statements != "" {
		_, err := db.ExecContext(c.ctx, statements)
		c.check(err)
	}
	if query == "" {
		return nil
	}
	rows, err := db.QueryContext(c.ctx, query)
	c.check(err)
	defer rows.Close()
	for rows.Next() {
		var value string
		c.check(rows.Scan(&value))
		values = append(values, value)
	}
	c.check(rows.Err())
	return values
}

// files describes the source's directory, except for the contents of the WAL's index.
func (c *copying) files() (list string) {
	entries, err := os.ReadDir(filepath.Dir(c.path))
	c.check(err)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), "-shm") {
			data, err := os.ReadFile(filepath.Join(filepath.Dir(c.path), e.Name()))
			c.check(err)
			list += fmt.Sprintf("%s %x\n", e.Name(), sha256.Sum256(data))
		}
	}
	return list
}

var (
	copyRing  = driver.TypeID{Cluster: "shop", Type: "stock"}
	copyOwner = driver.Ownership{Shard: copyRing.Shard("0"), Epoch: driver.Epoch{Term: 7, N: math.MaxInt64 - 9}}
	copyFeed  = driver.ProjectionID{Cluster: "shop", Name: "totals"}
	// copyIDs are text that needs escaping, is no text, looks like another type, or sorts by locale.
	copyIDs = []string{
		"a", "B", "b", "_", "é", "e\u0301", "😀", "nul\x00byte", "\xff\xfe", "it's\r\n\t\\.", `\N`, `"quoted"`, "007", "1e3", "NULL",
		"2026-01-02T03:04:05.100Z", "2026-01-02T03:04:05+00:00", strings.Repeat("long", 500),
	}
)

// seed puts rows into every table that is copied, through the store's methods.
func (c *copying) seed(db store.Store) {
	c.Helper()
	_, err := db.Bootstrap(c.ctx, "shop", "first", time.Millisecond)
	c.check(err)
	_, err = db.Register(c.ctx, driver.Runner{Cluster: "shop", ClusterID: "first", Address: "old:1", Incarnation: 1}, time.Millisecond)
	c.check(err)
	held, err := db.Acquire(c.ctx, "released", "old", time.Hour)
	c.check(err)
	c.check(db.Release(c.ctx, "released", "old", held.Token))
	_, err = db.Acquire(c.ctx, "held", "old", time.Hour)
	c.check(err)
	token, err := db.AcquireRingLease(c.ctx, copyRing, driver.RingLease{Runner: "old"}, time.Hour)
	c.check(err)
	_, err = db.LockShards(c.ctx, copyRing, "old", token, []string{"0", "1"})
	c.check(err)
	c.check(db.RegisterProjection(c.ctx, driver.Projection{ProjectionID: copyFeed, Type: "stock", Workers: 2}))
	c.seedEntity(db, copyIDs[0], c.firstValue)
	for _, id := range copyIDs[1:] {
		c.seedEntity(db, id, []byte(id))
	}
	c.seedDeletions(db)
	c.check(db.SaveOffsets(c.ctx, driver.Checkpoint{
		ProjectionID: copyFeed, Generation: 1, Worker: copyOwner, Offsets: []driver.Offset{{Shard: "0", Position: 1, Failure: "é\n"}},
	}))
	rebuilt := driver.ProjectionID{Cluster: "shop", Name: "rebuilt"}
	c.check(db.RegisterProjection(c.ctx, driver.Projection{ProjectionID: rebuilt, Type: "other", Workers: 1}))
	c.check(db.RewindProjection(c.ctx, rebuilt))
	time.Sleep(2 * time.Millisecond) // the registration expires
}

func (c *copying) commit(db store.Store, w driver.Write) {
	c.Helper()
	w.Ownership = copyOwner
	c.check(db.Commit(c.ctx, driver.Batch{Writer: rand.Text(), Number: 1, Writes: []driver.Write{w}}))
}

func (c *copying) seedEntity(db store.Store, id string, data []byte) {
	key := store.EntityKey(id)
	_, err := db.Put(c.ctx, copyOwner, key, 0, data)
	c.check(err)
	record := func(seq int64) driver.Record {
		return driver.Record{Seq: seq, Name: "added/é", Data: data, Checksum: math.MaxUint32}
	}
	c.commit(db, driver.Write{
		Entity: key, Events: []driver.Record{record(1), record(2)}, Snapshot: &driver.Snapshot{Record: record(1)}, Prune: 1,
		Entries: []driver.IndexEntries{{Index: "i", Keys: []string{"\x00\xff" + key[:min(len(key), 500)]}, Value: data[:min(len(data), 100)], Unique: len(id)%2 == 0}},
		Results: []driver.Result{{Key: "kept", Data: data, TTL: 250 * 365 * 24 * time.Hour}, {Key: "expired", TTL: time.Microsecond}},
		Mail: driver.Mail{Cancels: []string{"daily"}, Outbox: []driver.Message{
			{Type: "stock", Entity: id, Sent: 1, Key: id, ReplyTo: "asker", Metadata: "a=%00", Data: data},
			{Position: driver.Position{Due: math.MaxInt64 - 1}, Type: "stock", Entity: id, Sent: 2, Reminder: "daily", Repeat: "24h"},
		}},
	})
}

// seedDeletions removes the rows with the highest position, revision, sequence number and IDs.
func (c *copying) seedDeletions(db store.Store) {
	at, err := db.Put(c.ctx, copyOwner, "gone", 0, nil)
	c.check(err)
	_, err = db.Delete(c.ctx, copyOwner, "gone", at)
	c.check(err)
	failing := driver.Message{Type: "stock", Entity: "gone", Sent: 3, Data: []byte("poison")}
	c.commit(db, driver.Write{
		Entity: "gone", Events: []driver.Record{{Seq: 40, Name: "last"}}, Prune: 41, Mail: driver.Mail{Outbox: []driver.Message{failing, failing}},
		Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 41, Name: "deleted"}, Origin: 41},
	})
	pages, err := db.Receive(c.ctx, copyRing, []string{"gone"}, 1)
	c.check(err)
	for _, m := range pages[0].Messages {
		m.Attempts, m.Error = 3, "it's\nbroken"
		c.check(db.RecordFailure(c.ctx, "shop", m, true, 0))
	}
	_, err = db.RemoveDeadLetter(c.ctx, "shop", 2, false, 0)
	c.check(err)
	_, purged, err := db.Purge(c.ctx, copyRing, "", 100, time.Now())
	c.check(err)
	c.equal("purged", purged, 1)
}

// seedFile leaves a closed file, and returns its contents.
func (c *copying) seedFile() string {
	c.Helper()
	db := c.source()
	c.seed(db)
	want := c.contents(db)
	c.check(db.Close())
	return want
}

// contents reads what seed has stored, through the store's methods.
func (c *copying) contents(db store.Store) string {
	c.Helper()
	var out strings.Builder
	show := func(v any, err error) {
		c.Helper()
		c.check(err)
		text := fmt.Sprintf("%+v", v)
		fmt.Fprintf(&out, "%.600q %x\n", text, sha256.Sum256([]byte(text)))
	}
	show(db.IndexRows(c.ctx, copyRing, driver.IndexRange{Index: "i", To: "\xff", Limit: 99}))
	for _, id := range append([]string{"gone"}, copyIDs...) {
		key := store.EntityKey(id)
		show(db.Get(c.ctx, copyOwner.Shard, key))
		h, err := db.Load(c.ctx, copyRing, []driver.Query{{Entity: key, Limit: 9, Snapshot: true}})
		c.check(err)
		show([]any{h[0].Head, h[0].Snapshot, h[0].Events, h[0].Floor}, nil)
		show(db.Results(c.ctx, copyRing, []driver.ResultQuery{{Entity: key, Key: "kept"}}))
		show(db.Receive(c.ctx, copyRing, []string{id}, 1))
	}
	for position := range int64(2*len(copyIDs) + 1) {
		pages, err := db.ReadEvents(c.ctx, copyRing, []driver.Offset{{Shard: "0", Position: position}}, 1)
		c.check(err)
		for _, e := range pages[0] {
			show([]any{e.Entity, e.Position, e.Time.UnixMicro(), e.Record}, nil)
		}
	}
	show(db.Entities(c.ctx, copyRing, "", 100))
	show(db.Pending(c.ctx, "shop", driver.Position{}, math.MaxInt64-1, 100))
	show(db.DeadLetters(c.ctx, "shop", 0, 100))
	show(db.Offsets(c.ctx, copyFeed))
	show(db.Holder(c.ctx, "released"))
	projections, err := db.ListProjections(c.ctx, "shop")
	for i := range projections {
		projections[i].Lag = 0
	}
	show(projections, err)
	return out.String()
}
