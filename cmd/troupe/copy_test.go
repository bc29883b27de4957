//go:build full || acceptance

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

func TestCopy(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	for name, test := range map[string]func(*copying){
		"keeps everything":            copyKeepsEverything,
		"keeps open work":             copyKeepsOpenWork,
		"an empty store":              copyOfAnEmptyStore,
		"covers every table":          copyCoversEveryTable,
		"commits in the WAL":          copyReadsTheWAL,
		"older and newer schemas":     copyOfOtherSchemas,
		"names the tables it leaves":  copyNamesWhatItLeaves,
		"refuses open work":           copyRefusesOpenWork,
		"refuses a live source":       copyRefusesALiveSource,
		"refuses a target with rows":  copyRefusesATargetWithRows,
		"refuses damaged data":        copyRefusesDamagedData,
		"interrupted":                 copyInterrupted,
		"two at once":                 copyTwiceAtOnce,
		"reads few pages":             copyReadsFewPages,
		"waits for a slow count":      copyWaitsForASlowCount,
		"reports a failed sort":       copyReportsAFailedSort,
		"old data is deleted":         copyKeepsTheGuardOfReadModels,
		"verifies":                    copyVerifies,
		"PgBouncer":                   copyBehindPgBouncer,
		"unusual settings and a role": copyIntoAnUnusualDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newCopying(t, server))
		})
	}
}

// Other tools have left sequences behind their tables (github.com/matrix-org/synapse/issues/9344), and failed on
// identity columns (github.com/element-hq/synapse/issues/18053), blobs (github.com/dimitri/pgloader/issues/1231)
// and line breaks (github.com/wbh1/grafana-sqlite-to-postgres/issues/52).
func copyKeepsEverything(c *copying) {
	c.firstValue = make([]byte, driver.MaxValue)
	_, _ = rand.Read(c.firstValue) // never fails
	want, files := c.seedFile(), c.files()
	lines := strings.Split(c.command(0, "--json"), "\n")
	c.contains(lines, "0% of the rows are copied", "0% of the rows are verified", "the nodes need -store-schema or postgres.Config.Schema")
	var report storecopy.Report
	c.check(json.Unmarshal([]byte(lines[len(lines)-2]), &report))
	for _, t := range storecopy.Tables {
		if report.Tables[t.Name] == 0 {
			c.Errorf("seed has stored nothing in %s", t.Name)
		}
	}
	c.equal("the source", c.files(), files)
	db := c.target()
	c.equal("contents", c.contents(db), want)
	c.equal("problems", db.Problems(), "[]")
	c.contains(c.command(0), "an earlier copy was complete")

	// The same requests then have the same results on both.
	source := c.source()
	_, err := source.AcquireRingLease(c.ctx, copyRing, driver.RingLease{Runner: "old"}, time.Millisecond)
	c.check(err)
	time.Sleep(2 * time.Millisecond)
	c.equal("counters", c.continueOn(db), c.continueOn(source))
	lease, err := db.Holder(c.ctx, "held")
	if err != nil || lease.Owner != "old" || lease.Left < 50*time.Minute || lease.Left > time.Hour {
		c.Errorf("a lease of an hour: %+v, %v", lease, err)
	}
}

// continueOn uses every counter and every generated ID.
func (c *copying) continueOn(db store.Store) string {
	var out strings.Builder
	show := func(v any, err error) { fmt.Fprintf(&out, "%+v %v\n", v, err) }
	show(errors.Is(db.Claim(c.ctx, driver.Ownership{Shard: copyOwner.Shard, Epoch: driver.Epoch{Term: 7}}), store.ErrStaleEpoch), nil)
	show(db.Bootstrap(c.ctx, "shop", "second", time.Hour))
	show(db.Register(c.ctx, driver.Runner{Cluster: "shop", ClusterID: "second", Address: "new:1", Incarnation: 2}, time.Hour))
	lease, err := db.Acquire(c.ctx, "released", "new", time.Hour)
	show(lease.Token, err)
	token, err := db.AcquireRingLease(c.ctx, copyRing, driver.RingLease{Runner: "new"}, time.Hour)
	show(token, err)
	show(db.LockShards(c.ctx, copyRing, "new", token, []string{"0", "1"}))
	other := driver.TypeID{Cluster: "shop", Type: "new"}
	show(db.RaiseTerm(c.ctx, other, 1))
	show(db.Put(c.ctx, driver.Ownership{Shard: other.Shard("0"), Epoch: driver.Epoch{Term: 1}}, "key", 0, nil))
	show(nil, db.RegisterProjection(c.ctx, driver.Projection{ProjectionID: driver.ProjectionID{Cluster: "shop", Name: "new"}, Type: "new", Workers: 1}))
	show(db.ExpireResults(c.ctx, 100))
	c.commit(db, driver.Write{
		Entity: "a", After: 2, Events: []driver.Record{{Seq: 3, Name: "next"}},
		Mail: driver.Mail{Outbox: []driver.Message{{Type: "stock", Entity: "new", Sent: 4}}},
	})
	show(db.Offsets(c.ctx, copyFeed))
	pages, err := db.Receive(c.ctx, copyRing, []string{"new"}, 1)
	show(pages, err)
	show(nil, db.RecordFailure(c.ctx, "shop", pages[0].Messages[0], true, 0))
	show(db.DeadLetters(c.ctx, "shop", 0, 9))
	return out.String()
}

// An empty table has lost its sequence in github.com/dimitri/pgloader/issues/1517.
func copyOfAnEmptyStore(c *copying) {
	c.check(c.source().Close())
	c.contains(c.command(0), "0 rows are copied")
	db := c.target()
	c.seed(db)
	letters, err := db.DeadLetters(c.ctx, "shop", 0, 9)
	c.check(err)
	c.equal("the first ID", letters[0].ID, 1)
}

// A migration that adds a table, a column or a sequence fails here until the copy covers that.
func copyCoversEveryTable(c *copying) {
	c.check(c.source().Close())
	c.check(postgres.Migrate(c.ctx, c.config()))
	inBoth, serials := []string{}, []string{"migrations_id_seq", "journal_barrier"}
	for _, t := range storecopy.Tables {
		for _, name := range t.ColumnNames() {
			inBoth = append(inBoth, t.Name+"."+name)
		}
		if t.Serial {
			serials = append(serials, t.Name+"_id_seq")
		}
	}
	uncovered := func(all []string, except ...string) []string {
		return slices.DeleteFunc(all, func(column string) bool {
			table, _, _ := strings.Cut(column, ".")
			return slices.Contains(inBoth, column) || storecopy.Omitted[table] > 0 || slices.Contains(except, table) || slices.Contains(except, column)
		})
	}
	c.equal("columns of SQLite that are not copied", uncovered(
		c.inFile("", `SELECT t.name || '.' || c.name FROM sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type = 'table'`),
		"migrations", "sqlite_sequence", "shards.position", "clusters.boot", "leases.boot"), "[]") // the columns are converted
	c.equal("columns of PostgreSQL that are not filled", uncovered(
		c.inSchema("", `SELECT table_name || '.' || column_name FROM information_schema.columns WHERE table_schema = current_schema()`),
		"relay_chunks",                                                            // the links of running nodes
		"journal_snapshots.live_origin",                                           // the next purge sets it
		"migrations", "journal_batches", "journal_fences", "shards.writer"), "[]") // they describe running writers
	c.equal("sequences that are not set", uncovered(
		c.inSchema("", `SELECT sequencename FROM pg_sequences WHERE schemaname = current_schema()`), serials...), "[]")

	c.inFile(pgtables.Outbox[strings.LastIndex(pgtables.Outbox, "CREATE"):]+";"+pgtables.Steps+";"+pgtables.Offsets, "")
	c.inFile(`CREATE TABLE troupe_outbox (id)`, "")
	out := c.command(0)
	for _, m := range regexp.MustCompile(`CREATE TABLE IF NOT EXISTS (\w+)`).FindAllStringSubmatch(pgtables.Outbox+pgtables.Steps+pgtables.Offsets, -1) {
		if !strings.Contains(out, m[1]+" (") || strings.Contains(out, m[1]+" (the application's own") {
			c.Errorf("no advice for %s:\n%s", m[1], out)
		}
	}
}

func copyReadsTheWAL(c *copying) {
	db := c.source()
	c.seed(db)
	want, crashed := c.contents(db), filepath.Join(c.TempDir(), "crashed.db")
	for _, suffix := range []string{"", "-wal"} {
		data, err := os.ReadFile(c.path + suffix)
		c.check(err)
		c.check(os.WriteFile(crashed+suffix, data, 0o600))
	}
	c.path = crashed
	files := c.files()
	c.path = filepath.Join(c.TempDir(), "link")
	c.check(os.Symlink(crashed, c.path))
	c.command(0)
	c.path = crashed
	c.equal("the source", c.files(), files)
	c.equal("contents", c.contents(c.target()), want)
}

func copyOfOtherSchemas(c *copying) {
	migrations, err := filepath.Glob("../../store/sqlite/migrations/*.sql")
	c.check(err)
	c.inFile(`CREATE TABLE migrations (id INTEGER PRIMARY KEY AUTOINCREMENT, version_id INTEGER)`, "")
	for i, name := range migrations {
		text, err := os.ReadFile(name)
		c.check(err)
		up, _, _ := strings.Cut(string(text), "-- +goose Down")
		c.inFile(fmt.Sprintf("%s; INSERT INTO migrations VALUES (NULL, %d)", up, i+1), "")
		if i == 1 {
			c.inFile(`INSERT INTO shards VALUES (5, 'shop', 'stock', '0', 1, 2, 0); INSERT INTO state VALUES (5, 'a', 3, 1, 2, x'07')`, "")
		}
		if i == 2 { // release 0.1.0 has no table of that name
			c.inFile(`CREATE TABLE projections (mine); INSERT INTO projections VALUES (1)`, "")
		}
		c.schema = fmt.Sprint("version", i+1)
		files, out := c.files(), c.command(0)
		c.equal("the source", c.files(), files)
		c.equal(name+": tables left", strings.Count(out, "not copied"), map[bool]int{true: 1}[i == 2])
		c.equal(name, c.inSchema("", `SELECT value::text FROM state`), map[bool]string{true: "[]", false: `[\x07]`}[i == 0])
		if i == 2 {
			c.inFile(`DROP TABLE projections`, "")
		}
	}
	c.inFile(`INSERT INTO migrations SELECT NULL, max(version_id) + 1 FROM migrations`, "")
	c.contains(c.command(exitFailure), "use the command of the nodes' release")
}

func copyNamesWhatItLeaves(c *copying) {
	c.inFile(`CREATE TABLE migrations (name); CREATE TABLE "a`+"\x1b"+`""b" (n); CREATE TABLE sqlitex (n);`+pgtables.Offsets, "")
	want := c.seedFile()
	c.inSchema(`CREATE SCHEMA `+pgx.Identifier{c.schema}.Sanitize()+`; CREATE TABLE migrations (name text); INSERT INTO migrations VALUES ('mine')`, "")
	c.contains(c.during("verified", func() {
		c.wantNoNodeStarts()
		c.inFile(`INSERT INTO migrations VALUES ('late')`, "")
	}), "was changed during the copy")
	out := c.command(0)
	c.contains(out, `not copied: a\u001b"b (the application's own`, "not copied: migrations", "not copied: sqlitex",
		"not copied: troupe_offsets (move it with its read models, or rebuild their projections)")
	c.equal("tables left", strings.Count(out, "not copied"), 4)
	c.equal("the application's table", c.inSchema("", `TABLE migrations`), "[mine]")
	c.equal("contents", c.contents(c.target()), want)
}

func (c *copying) wantNoSchema() {
	c.Helper()
	c.equal("schemas", c.inSchema("", `SELECT cardinality(current_schemas(false))`), "[0]")
}

func copyRefusesOpenWork(c *copying) {
	c.check(c.source().Close())
	c.inFile(pgtables.Steps+`; CREATE TABLE troupe_outbox (id); INSERT INTO troupe_outbox VALUES (1), (2);
		INSERT INTO troupe_steps VALUES ('a', x'', 1, 5, 'shop', 'old', NULL, NULL, NULL), ('b', x'', 1, 0, 'shop', 'checkout', x'6f00', x'', x'')`, "")
	c.contains(c.command(exitFailure), "troupe_outbox has messages that a copy would lose (2)")
	c.inFile(`DELETE FROM troupe_outbox`, "")
	c.contains(c.command(exitFailure), `not erased (1), such as one of run "o\x00" of workflow "checkout"`)
	c.wantNoSchema()
	c.inFile(`UPDATE troupe_steps SET erased = 6`, "")
	c.command(0)
}

func copyRefusesALiveSource(c *copying) {
	db := c.source()
	c.seed(db)
	node := driver.Runner{Cluster: "shop", ClusterID: "first", Address: "live:1", Incarnation: 1}
	generation, err := db.Register(c.ctx, node, time.Hour)
	c.check(err)
	c.contains(c.command(exitFailure), "stop all nodes first: the source has 1, such as live:1")
	c.wantNoSchema()
	c.check(db.Remove(c.ctx, node, generation))
	write := func(db store.Store) {
		_, err := db.RaiseTerm(c.ctx, copyRing, 1)
		c.check(err)
	}
	c.contains(c.during("copied", func() { write(db) }), "was changed during the copy")
	c.check(db.Close())
	c.contains(c.during("verified", func() { db = c.source(); write(db) }), "was changed during the copy")
	c.wantNoNodeStarts()
	c.commit(db, driver.Write{Entity: "a", After: 2, Events: []driver.Record{{Seq: 3, Name: "late"}}})
	c.command(0)
	c.equal("contents", c.contents(c.target()), c.contents(db))
}

func copyRefusesATargetWithRows(c *copying) {
	want := c.seedFile()
	c.command(0)
	c.inFile(`UPDATE journal_events SET data = x'01' WHERE entity = 'a'`, "")
	c.contains(c.command(exitFailure), "the target is not empty, and its table journal_events differs")
	db := c.target()
	c.equal("contents", c.contents(db), want)

	c.schema = "started"
	_, err := c.target().Bootstrap(c.ctx, "other", "id", time.Hour)
	c.check(err)
	c.contains(c.command(exitFailure), "its table clusters differs")
	c.target()
}

// SQLite accepts zero bytes in text (github.com/matrix-org/synapse/issues/2187) and broken references
// (github.com/TomBursch/kitchenowl/issues/325).
func copyRefusesDamagedData(c *copying) {
	c.seedFile()
	for _, text := range []string{`'a' || char(0)`, `CAST(x'ff' AS TEXT)`} {
		c.inFile(`UPDATE inbox_messages SET error = `+text+` WHERE id = 2`, "")
		c.contains(c.command(exitFailure), "copy table inbox_messages: column error of the row with id 2 has a zero byte or invalid UTF-8")
	}
	c.inFile(`UPDATE inbox_messages SET error = ''; PRAGMA foreign_keys = off; UPDATE state SET shard = 99 WHERE key = 'a'`, "")
	c.contains(c.command(exitFailure), "copy table state", "(shard)=(99)")
	c.wantNoNodeStarts()
	info, err := os.Stat(c.path)
	c.check(err)
	c.check(os.Truncate(c.path, info.Size()/2))
	c.contains(c.command(exitFailure), "malformed")
	c.check(os.WriteFile(c.path, nil, 0o600))
	c.contains(c.command(exitFailure), "it has no tables of Troupe")
	c.check(os.WriteFile(c.path, []byte(strings.Repeat("text", 999)), 0o600))
	c.contains(c.command(exitFailure), "not a database")
}

// A failingTarget fails at a call of one method, before or after its work.
type failingTarget struct {
	storecopy.Target
	at string
}

var errKilled = errors.New("killed")

func (f failingTarget) SetLastID(ctx context.Context, t storecopy.Table, id int64) error {
	err := f.Target.SetLastID(ctx, t, id+1000) // a rollback does not undo it
	if f.at == t.Name {
		return errKilled
	}
	return err
}

func (f failingTarget) Commit(context.Context) error { return errKilled }

// A failed run has prevented the next in github.com/matrix-org/synapse/issues/8753.
func copyInterrupted(c *copying) {
	c.seedFile()
	for _, at := range []string{"rings", "inbox_dead_letters", "commit"} {
		c.contains(c.copyWith(c.ctx, func(job *storecopy.Copy) { job.To = failingTarget{job.To, at} }), "killed", "safe to repeat")
		c.wantNoNodeStarts()
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	c.contains(c.copyWith(ctx, func(job *storecopy.Copy) { job.Progress = func(string, int64, int64) { cancel() } }), "interrupted")
	c.contains(c.during("verified", func() {
		c.wantNoNodeStarts()
		c.equal("sessions ended", c.inSchema("", `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE relation = 'locks'::regclass AND mode = 'AccessExclusiveLock'`), "[true]")
	}), "verify table")
	c.wantNoNodeStarts()
	c.equal("rows", c.inSchema("", `SELECT count(*) FROM shards`), "[0]")

	// The nodes have gone back to the file meanwhile.
	source := c.source()
	c.commit(source, driver.Write{Entity: "a", After: 2, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 3, Name: "later"}}, Prune: 3})
	c.command(0)
	c.equal("contents", c.contents(c.target()), c.contents(source))
	c.equal("the last ID", c.inSchema("", `SELECT last_value FROM inbox_dead_letters_id_seq`), "[2]")
	c.equal("what is left of the block", c.inSchema("", `SELECT concat(to_regclass('troupe_copy_versions'), to_regproc('troupe_copy_unfinished'))`), "[]")
}

func copyTwiceAtOnce(c *copying) {
	want := c.seedFile()
	c.check(c.during("verified", func() { c.contains(c.command(exitFailure, "--timeout", "4s"), "prepare the target") }))
	c.equal("contents", c.contents(c.target()), want)
}

func copyVerifies(c *copying) {
	c.seedFile()
	c.check(postgres.Migrate(c.ctx, c.config()))
	for _, change := range []string{`NEW.written := NEW.written + interval '1 microsecond'`, `NEW.data := ''`, `NEW.name := 'x'`, `NEW.seq := 9`, `RETURN NULL`} {
		c.inSchema(`CREATE OR REPLACE FUNCTION damage() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN `+change+`; RETURN NEW; END$$;
			DROP TRIGGER IF EXISTS damage ON journal_events;
			CREATE TRIGGER damage BEFORE INSERT ON journal_events FOR EACH ROW WHEN (NEW.entity = 'B') EXECUTE FUNCTION damage()`, "")
		c.contains(c.command(exitFailure), "verify table journal_events")
	}
	c.wantNoNodeStarts()
}

func copyBehindPgBouncer(c *copying) {
	want := c.seedFile()
	c.url = c.server.PgBouncer(c.T, "transaction", "default_pool_size = 1")
	c.contains(c.copyWith(c.ctx, func(job *storecopy.Copy) { job.To = failingTarget{job.To, "commit"} }), "killed")
	c.wantNoNodeStarts()
	c.command(0)
	c.equal("contents", c.contents(c.target()), want)
}

// The role owns only the database, and its defaults would end the copy or alter its values.
func copyIntoAnUnusualDatabase(c *copying) {
	want := c.seedFile()
	c.inSchema(`CREATE ROLE mover LOGIN`, "")
	c.inSchema(`CREATE DATABASE latin OWNER mover TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'`, "")
	for _, setting := range []string{
		"timezone = 'Asia/Kathmandu'", "datestyle = 'German'", "bytea_output = escape", "client_encoding = 'UTF8'", "standard_conforming_strings = off",
		"default_transaction_isolation = serializable", "idle_in_transaction_session_timeout = 1", "lock_timeout = 1",
	} {
		c.inSchema(`ALTER ROLE mover SET `+setting, "")
	}
	c.url += "&user=mover&dbname=latin"
	c.command(0)
	c.equal("contents", c.contents(c.target()), want)
}

// It is not parallel, because it measures the heap.
func TestCopyUsesConstantMemory(t *testing.T) {
	c := newCopying(t, pgtest.New(t))
	c.check(c.source().Close())
	const small, large = 20_000, 64 // of 1 MiB
	c.inFile(fmt.Sprintf(`INSERT INTO journal_results (cluster, type, entity, key, expires, data) SELECT 'c', 't', value, 'k', 0, zeroblob(iif(value > %d, 1 << 20, 0)) FROM generate_series(1, %d)`,
		small, small+large), "")
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var lowest, peak, samples int64 // the memory of earlier tests may be freed meanwhile
	c.check(c.copyWith(c.ctx, func(job *storecopy.Copy) {
		lowest = heap()
		job.Progress = func(_ string, done, _ int64) {
			if done == small || done > small && done%8 == 0 {
				now := heap()
				lowest, peak, samples = min(lowest, now), max(peak, now-lowest), samples+1
			}
		}
	}))
	if samples < large/8 || peak > large<<20/2 {
		t.Errorf("the heap grew by %d bytes for %d MiB, in %d samples", peak, large, samples)
	}
}

func TestCopyChecksItsArguments(t *testing.T) {
	c := &copying{T: t, ctx: t.Context(), path: filepath.Join(t.TempDir(), "db")}
	c.check(c.source().Close())
	const url = "postgres://ann:hunter2@db:port/bank"
	file := "sqlite:" + c.path
	for _, tt := range []struct {
		from, to string
		code     int
	}{
		{url, file, exitUsage},
		{file, file, exitUsage},
		{url, url, exitUsage},
		{c.path, url, exitUsage},
		{"sqlite:", url, exitUsage},
		{file + "-missing", url, exitUsage},
		{"sqlite:" + url, url, exitUsage},
		{file, "host=db password=hunter2", exitUsage},
		{file + "-missing", "cassandra://ann:hunter2@db/bank", exitUsage},
		{"cassandra://ann:hunter2@db/bank", "cassandra://db/bank", exitUsage},
		{"cassandra://ann:hunter2@db/bank", url, exitUsage},
		{file, "cassandra://ann:hunter2@db/bank?features=some", exitFailure},
		{url, "cassandra://db/bank", exitFailure},
		{file, url, exitFailure},
		{file, "postgres://ann:x/hunter2@db/bank", exitFailure},
		{file, "postgres://ann:hunter2@/bank?host=" + t.TempDir(), exitFailure},
		{"sqlite:" + t.TempDir(), url, exitFailure},
	} {
		var out strings.Builder
		if code := run(t.Context(), nil, []string{"copy", tt.from, tt.to}, nil, &out, &out); code != tt.code || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%+v: exit %d, %s", tt, code, &out)
		}
	}
	c.equal("files", strings.Count(c.files(), "\n"), 1)
}

func TestCopyShowsProgressEveryTwoSeconds(t *testing.T) {
	var out strings.Builder
	var now time.Time
	progress := (&app{terminal: terminal{stderr: &out}}).copyProgress(func() time.Time { return now })
	for done := range int64(5) {
		progress("copied", done+1, 5)
		now = now.Add(time.Second)
	}
	if want := "0% of the rows are copied\n40% of the rows are copied\n80% of the rows are copied\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestCopyToCassandraShowsTheRemainingTime(t *testing.T) {
	var out strings.Builder
	var now time.Time
	log := &moveLog{note: (&terminal{stderr: &out}).note, now: func() time.Time { return now }}
	for done := range int64(5) {
		log.progress(storecopy.Copied, done+1, 100)
		now = now.Add(time.Second)
	}
	log.progress(storecopy.Verified, 1, 7)
	log.retrying(errors.New("timeout"))
	log.retrying(errors.New("too soon"))
	const want = `step 2 of 3: 0% of the rows are copied
step 2 of 3: 2% of the rows are copied, and this step needs about 1m38s more
step 2 of 3: 4% of the rows are copied, and this step needs about 1m36s more
step 3 of 3: 0% of the rows are verified
repeating a request to Cassandra: timeout
`
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
