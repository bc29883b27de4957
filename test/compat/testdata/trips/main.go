// Trips runs one of several generations of a program on the same database. Each ends the workflow
// runs, tasks and requests that the previous one left open, checks those of all earlier ones, and
// leaves the same kinds for the next. Release 0.3.0 has recorded the odd generations.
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
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

var (
	database   = flag.String("store", "", "a PostgreSQL URL or an SQLite file")
	effects    = flag.String("effects", "effects", "the file that stands for the outside world")
	generation = flag.Int("generation", 1, "counts from 1")
	last       = flag.Bool("last", false, "leave nothing open")
)

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelError)
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	db := must(open(ctx))
	node := must(troupe.Start(ctx, troupe.Config{Name: "trips", Store: db}))
	desks, runs := joinDesks(ctx, node), joinRuns(ctx, node)
	tours := joinTours(runs, node)
	if *generation > 1 {
		desks.finish(*generation - 1)
		runs.finish(*generation - 1)
	}
	for g := 1; g < *generation; g++ {
		desks.verify(g)
		runs.verify(g)
	}
	tours.play()
	repeatPatches(ctx, node)
	if !*last {
		desks.begin()
		runs.begin()
	}
	tours.beforeLeaving()
	check(node.Leave(ctx))
	check(db.Close())
}

func open(ctx context.Context) (store.Store, error) {
	if strings.HasPrefix(*database, "postgres") {
		return postgres.Open(ctx, postgres.Config{URL: *database})
	}
	return sqlite.Open(ctx, sqlite.Config{Path: *database})
}

// sharding keeps the start of a generation short.
var sharding = entity.Sharding{Shards: 4}

// An effect is outside work. Until the generation Until, its attempts fail or hang.
type effect struct {
	Name  string
	Until int
	Hangs bool
}

// attempt records its idempotency key, and returns the generation in which it succeeds.
func attempt(ctx context.Context, e effect) (int, error) {
	checkCaller(ctx, e)
	record(e.Name, entity.TaskKey(ctx))
	switch {
	case *generation >= e.Until:
		return *generation, nil
	case e.Hangs:
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return 0, errors.New("not yet")
}

func record(name, key string) {
	f := must(os.OpenFile(*effects, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	must(fmt.Fprintf(f, "%s\t%q\n", name, key))
	check(f.Close())
}

// keysOf returns the key of each attempt of an effect, in all generations.
func keysOf(name string) (keys []string) {
	data, err := os.ReadFile(*effects)
	if !errors.Is(err, os.ErrNotExist) {
		check(err)
	}
	for line := range strings.Lines(string(data)) {
		if key, ok := strings.CutPrefix(line, name+"\t"); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

func wantOnce(name string) { equal("attempts of "+name, len(keysOf(name)), 1) }

func wantRepeatedUnderOneKey(name string) {
	keys := keysOf(name)
	equal(name+" was repeated", len(keys) > 1, true)
	equal("keys of "+name, len(slices.Compact(keys)), 1)
}

// await polls until get returns want.
func await(ctx context.Context, what string, want any, get func() any) {
	got := get()
	for deadline, _ := ctx.Deadline(); fmt.Sprint(got) != fmt.Sprint(want) && time.Until(deadline) > 5*time.Second; got = get() {
		time.Sleep(20 * time.Millisecond)
	}
	equal(what, got, want)
}

func awaitAttempts(ctx context.Context, name string, n int) {
	await(ctx, "attempts of "+name, n, func() any { return min(len(keysOf(name)), n) })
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
