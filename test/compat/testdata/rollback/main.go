// Rollback runs one of several generations of a program on the same database. The odd ones are built
// with a release, from 0.4.0 on, and the even ones with a later version. Each finishes and checks what
// the earlier ones have left, leaves the same for the next, and then crashes.
//
// To test another stored form of a run, add an element to runCases in runs.go, and set its field since.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

var (
	database   = flag.String("store", "", "a PostgreSQL or Cassandra URL, or an SQLite file")
	dir        = flag.String("dir", ".", "a directory that all generations share")
	generation = flag.Int("generation", 1, "counts from 1")
	shards     = flag.Int("shards", 2, "of each type; a few keep the start of a generation short")
	last       = flag.Bool("last", false, "leave nothing open")
	ticking    = flag.Bool("ticking", false, "also have a schedule that is due every second")
	inFile     = flag.Bool("tables-in-file", false, "keep the application's tables in SQLite, whatever the store")
	serve      = flag.Bool("serve", false, "only follow commands; see serve.go")
	unindexed  = flag.Uint64("unindexed", 0, "only write to entities in this term; see unindexed.go")
	indexed    = flag.Uint64("indexed", 0, "only write index entries in this term; see indexed.go")
)

var sharding entity.Sharding

// only replaces the subjects if a flag has set it.
var only func(context.Context, *troupe.Node)

// builtWith is the release, which .ci/build-release sets. The working tree counts as newer than all.
var builtWith = "0.999.0"

// minorOf returns the minor version of the release that has run a generation.
func minorOf(g int) (minor int) {
	must(fmt.Sscanf(recorded(fmt.Sprint("release of ", g))[0], "0.%d", &minor))
	return minor
}

// A subject is one kind of stored data.
type subject interface {
	// resume finishes and checks what an earlier generation has left.
	resume(ctx context.Context, from int)
	// leave stores open work for the next generation.
	leave(ctx context.Context)
}

func main() {
	flag.Parse()
	sharding.Shards = *shards
	slog.SetLogLoggerLevel(slog.LevelError)
	if *serve {
		serveCommands()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	db := must(open(ctx))
	if *indexed > 0 {
		writeIndexed(ctx, db.(*cassandra.Store), *indexed)
		return
	}
	if *unindexed > 0 {
		writeUnindexed(ctx, db.(*cassandra.Store), *unindexed)
		return
	}
	node := must(troupe.Start(ctx, troupe.Config{Name: "rollback", Store: db}))
	check(node.WhenUp(ctx))
	if only != nil {
		only(ctx, node)
		return
	}
	if *onlyLetters {
		playLetters(ctx, node)
		return
	}
	if *onlyUnawaited {
		playUnawaited(ctx, node)
		return
	}
	if *onlyLarge {
		extendBook(ctx, node)
		return
	}
	tables := joinTables(ctx, node)
	subjects := append(joinRuns(node), joinTasks(node), joinQuota(node))
	subjects = append(subjects, joinSince050(node)...)
	record(fmt.Sprint("release of ", *generation), builtWith)
	for _, region := range shard.Regions(node) {
		record("type", region.TypeName())
	}
	var all sync.WaitGroup
	for _, s := range subjects {
		all.Go(func() { play(ctx, s) })
	}
	for from := 1; from < *generation; from++ {
		tables.resume(ctx, from)
	}
	all.Wait()
	equal("dead letters", must(deliver.DeadLetters(ctx, node, 0, 10)), "[]")
	if !*last {
		tables.leave(ctx) // closes the store
	}
}

func play(ctx context.Context, s subject) {
	for from := 1; from < *generation; from++ {
		s.resume(ctx, from)
	}
	if !*last {
		s.leave(ctx)
	}
}

func open(ctx context.Context) (store.Store, error) {
	switch {
	case strings.HasPrefix(*database, "postgres"):
		return postgres.Open(ctx, postgres.Config{URL: *database})
	case strings.HasPrefix(*database, "cassandra"):
		return cassandra.Open(ctx, cassandra.Config{URL: *database})
	}
	return sqlite.Open(ctx, sqlite.Config{Path: *database})
}

// record appends to the file that stands for the outside world.
func record(name, value string) {
	f := must(os.OpenFile(*dir+"/effects", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	must(fmt.Fprintf(f, "%s\t%s\n", name, value))
	check(f.Close())
}

// recorded returns the values of a name from all generations.
func recorded(name string) (values []string) {
	data, err := os.ReadFile(*dir + "/effects")
	if !errors.Is(err, os.ErrNotExist) {
		check(err)
	}
	for line := range strings.Lines(string(data)) {
		if value, ok := strings.CutPrefix(line, name+"\t"); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

func recordTime(name string) { record(name, time.Now().UTC().Format(time.RFC3339)) }

func recordedTime(name string) time.Time { return must(time.Parse(time.RFC3339, recorded(name)[0])) }

// attempt records the idempotency key of a step or a task.
func attempt(ctx context.Context, name string) { record(name, entity.TaskKey(ctx)) }

// hangIn blocks an attempt if this is the given generation.
func hangIn(ctx context.Context, g int) error {
	if *generation == g {
		<-ctx.Done()
	}
	return ctx.Err()
}

func awaitAttempts(ctx context.Context, name string, n int) {
	await(ctx, "attempts of "+name, n, func() any { return min(len(recorded(name)), n) })
}

func wantRepeatedUnderOneKey(name string) {
	keys := recorded(name)
	equal(name+" was repeated", len(keys) > 1, true)
	equal("keys of "+name, len(slices.Compact(keys)), 1)
}

// await polls until get returns want.
func await(ctx context.Context, what string, want any, get func() any) {
	deadline, _ := ctx.Deadline()
	got := get()
	for fmt.Sprint(got) != fmt.Sprint(want) && time.Until(deadline) > 5*time.Second {
		time.Sleep(50 * time.Millisecond)
		got = get()
	}
	equal(what, got, want)
}

func equal(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		panic(fmt.Sprintf("%s: got %v, want %v", what, got, want))
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
