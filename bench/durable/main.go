// Command durable measures durable entities beside plain pgx. See docs/benchmarks/durable.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

var (
	databaseURL = flag.String("url", "", "a PostgreSQL database with fsync on (required); a temporary schema is created in it")
	rounds      = flag.Int("rounds", 3, "number of interleaved rounds")
	duration    = flag.Duration("for", time.Second, "length of each measurement")
	only        = flag.String("only", "", "regular expression that selects measurements")
	shards      = flag.Int("shards", 0, "number of shards (default: that of package shard)")
	peer        = flag.String("peer", "", "program that is given a number of entities and prints another system's commands per second")
	grow        = flag.Bool("grow", true, "repeat one workload with ten times as many stored events")
)

type measurement struct {
	name string
	run  func() float64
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

func main() {
	if flag.Parse(); *databaseURL == "" || *rounds < 1 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, dir := context.Background(), must(os.MkdirTemp("", "durable"))
	defer os.RemoveAll(dir)
	schema := filepath.Base(dir)
	pg := newSystem(must(postgres.Open(ctx, postgres.Config{URL: *databaseURL, Schema: schema})))
	sql := newPlain(schema)
	defer sql.exec("DROP SCHEMA " + schema + " CASCADE")
	lite := newSystem(must(sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "db")})))
	var all []measurement
	for _, w := range []workload{{1, 1}, {64, 64}, {1000, 1000}, {1, 64}} {
		add := func(name string, f func(workload) float64) {
			all = append(all, measurement{fmt.Sprintf("%d entities, %d callers: %s", w.entities, w.callers, name), func() float64 { return f(w) }})
		}
		add("postgres", pg.commands)
		add("postgres with keys", pg.keyedCommands)
		add("sqlite", lite.commands)
		if w.entities == w.callers {
			add("plain batches", sql.batches)
			if *peer != "" {
				add("peer", runPeer)
			}
		}
	}
	report(append(all,
		measurement{"replay: postgres", pg.replay}, measurement{"replay: plain SELECT", sql.replay}, measurement{"replay: sqlite", lite.replay},
		measurement{"64 State.Put callers: postgres", pg.puts}, measurement{"bytes per idle entity", pg.idle}))
	if *grow {
		wide := func() float64 { return pg.commands(workload{1000, 1000}) }
		report([]measurement{{fmt.Sprint("1000 entities, stored events: ", sql.events()), wide}})
		sql.growTenfold()
		report([]measurement{{fmt.Sprint("1000 entities, stored events: ", sql.events()), wide}})
	}
}

func report(all []measurement) {
	selected := regexp.MustCompile(*only)
	all = slices.DeleteFunc(all, func(m measurement) bool { return !selected.MatchString(m.name) })
	values := make([][]float64, len(all))
	for range *rounds {
		for i, m := range all {
			values[i] = append(values[i], m.run())
		}
	}
	for i, v := range values {
		slices.Sort(v)
		fmt.Printf("%-52s %8.0f (%.0f-%.0f)\n", all[i].name, v[len(v)/2], v[0], v[len(v)-1])
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("load average: %s", load)
	}
}

func runPeer(w workload) float64 {
	out := must(exec.CommandContext(context.Background(), *peer, strconv.Itoa(w.entities)).Output())
	return must(strconv.ParseFloat(strings.TrimSpace(string(out)), 64))
}

type workload struct{ entities, callers int }

// rate returns the calls per second of callers that each wait for their previous call. The first
// calls activate the entities and are not timed.
func rate(callers int, call func(caller int)) float64 {
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() { call(i) })
	}
	all.Wait()
	var calls atomic.Int64
	began := time.Now()
	for i := range callers {
		all.Go(func() {
			for ; time.Since(began) < *duration; calls.Add(1) {
				call(i)
			}
		})
	}
	all.Wait()
	return float64(calls.Load()) / time.Since(began).Seconds()
}
