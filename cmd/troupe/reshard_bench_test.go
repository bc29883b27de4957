//go:build full || acceptance

package main

import (
	"crypto/rand"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store/driver"
)

var reshardLarge = flag.Int("reshard.large", 1_000_000, "entities of the large type in the benchmarks of resharding")

const benchmarkShards, reshardRounds = 300, 5

var (
	benchmarkRing = driver.TypeID{Cluster: "troupe", Type: "purse"}
	entityTables  = []string{"journal_events", "journal_snapshots", "journal_results", "inbox_messages"}
)

func noError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// A watchedDatabase is an empty, migrated database. The result of writes changes whenever a row of an
// entity is written.
type watchedDatabase struct {
	url    string
	writes func() string
}

func BenchmarkReshard(b *testing.B) {
	b.Run("sqlite", func(b *testing.B) { benchmarkReshard(b, watchedSQLite(b), watchedSQLite(b)) })
	b.Run("postgres", func(b *testing.B) { benchmarkReshard(b, watchedPostgres(b), watchedPostgres(b)) })
}

func watchedSQLite(b *testing.B) watchedDatabase {
	script := `CREATE TABLE written (n integer); INSERT INTO written VALUES (0);`
	for _, table := range entityTables {
		for _, change := range []string{"INSERT", "UPDATE", "DELETE"} {
			script += fmt.Sprintf(`CREATE TRIGGER %s_%s AFTER %[2]s ON %[1]s BEGIN UPDATE written SET n = n + 1; END;`, table, change)
		}
	}
	return watchedSQL(b, "sqlite:"+filepath.Join(b.TempDir(), "db"), script, `SELECT n FROM written`)
}

func watchedPostgres(b *testing.B) watchedDatabase {
	rows := `SELECT xmin FROM troupe.` + strings.Join(entityTables, ` UNION ALL SELECT xmin FROM troupe.`)
	return watchedSQL(b, pgtest.New(b).URL(), `SELECT 1`, `SELECT concat(count(*), ' ', sum(xmin::text::bigint)) FROM (`+rows+`) r`)
}

func watchedSQL(b *testing.B, url, setup, query string) watchedDatabase {
	mustRun(b, "migrate", url)
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].OpenSQL(url)
	noError(b, err)
	b.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(b.Context(), setup)
	noError(b, err)
	return watchedDatabase{url, func() (writes string) {
		noError(b, db.QueryRowContext(b.Context(), query).Scan(&writes))
		return writes
	}}
}

func mustRun(b *testing.B, args ...string) time.Duration {
	var out strings.Builder
	began := time.Now()
	code := run(b.Context(), nil, args, nil, &out, &out)
	if code != 0 {
		b.Fatal(out.String())
	}
	return time.Since(began)
}

// benchmarkReshard times the command from 300 to 3,000 shards. The databases take turns, so that other
// work on the machine slows both.
func benchmarkReshard(b *testing.B, small, large watchedDatabase) {
	databases, empty := []watchedDatabase{small, large}, small.writes()
	storeEntities(b, small.url, 1000)
	storeEntities(b, large.url, *reshardLarge)
	stored := []string{small.writes(), large.writes()}
	times := make([][]time.Duration, len(databases))
	for range reshardRounds {
		for i, db := range databases {
			times[i] = append(times[i], mustRun(b, "reshard", "--yes", db.url, "purse", "3000"))
			setLayout(b, db.url)
		}
	}
	for i, db := range databases {
		slices.Sort(times[i])
		if after := db.writes(); stored[i] == empty || after != stored[i] {
			b.Fatalf("the entities' rows are %q at first, %q when stored, and %q after the command", empty, stored[i], after)
		}
	}
	few, many := times[0][reshardRounds/2], times[1][reshardRounds/2]
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(few.Milliseconds()), "small-ms")
	b.ReportMetric(float64(many.Milliseconds()), "large-ms")
	b.ReportMetric(float64(many)/float64(few), "ratio")
	if many > 2*few {
		b.Errorf("the command takes %v with %d entities, over twice the %v with 1,000", many, *reshardLarge, few)
	}
}

// setLayout gives the type 300 shards without the command, which would first fence 3,000.
func setLayout(b *testing.B, url string) {
	db, err := openExisting(b.Context(), url, "", time.Minute)
	noError(b, err)
	defer db.Close()
	old, at, err := shardlayout.Read(b.Context(), db, benchmarkRing)
	noError(b, err)
	_, err = shardlayout.Write(b.Context(), db, benchmarkRing, at, shardlayout.Record{Shards: benchmarkShards, Generation: old.Generation})
	noError(b, err)
}

// storeEntities stores entities with one event each.
func storeEntities(b *testing.B, url string, entities int) {
	setLayout(b, url)
	db, err := openExisting(b.Context(), url, "", time.Minute)
	noError(b, err)
	defer db.Close()
	owner := func(shard int) driver.Ownership {
		return driver.Ownership{Shard: benchmarkRing.Shard(strconv.Itoa(shard)), Epoch: driver.Epoch{Term: 1}}
	}
	for shard := range benchmarkShards {
		noError(b, db.Claim(b.Context(), owner(shard)))
	}
	batch := driver.Batch{Writer: rand.Text()}
	for i := range entities {
		id := fmt.Sprint("p", i)
		events := []driver.Record{{Seq: 1, Name: "paid", Data: make([]byte, 32)}}
		batch.Writes = append(batch.Writes, driver.Write{Ownership: owner(placement.JavaHash(id, benchmarkShards)), Entity: id, Events: events})
		if len(batch.Writes) == 200 || i == entities-1 {
			batch.Number++
			noError(b, db.Commit(b.Context(), batch))
			batch.Writes = nil
		}
	}
}
