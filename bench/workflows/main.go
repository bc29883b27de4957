// Command workflows measures workflows on PostgreSQL. See docs/benchmarks/workflows.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"runtime/pprof"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/service"
	"github.com/troupe-go/troupe/store/postgres"
)

var (
	url         = flag.String("url", "", "a PostgreSQL database on this machine, with fsync on (required); temporary schemas are created in it")
	duration    = flag.Duration("for", 2*time.Second, "length of each round of a rate")
	rounds      = flag.Int("rounds", 3, "number of alternating rounds")
	only        = flag.String("only", "rate|floor|expiry|delay|cold|idle|long|kill", "regular expression that selects measurements; sleep, sweep and cache are further ones")
	idleFor     = flag.Duration("idle", 70*time.Second, "how long the requests of idle nodes are counted")
	sleepers    = flag.Int("sleepers", 1_000_000, "number of sleeping runs")
	onlySteps   = flag.Int("steps", 0, "measure only the rates for this number of steps")
	onlyCallers = flag.Int("callers", 0, "measure only the rates for this number of callers: 1 or 64")
	withDBOS    = flag.Bool("dbos", true, "compare rates with DBOS Transact")
	profile     = flag.String("cpuprofile", "", "file for a CPU profile; each node process adds .CLUSTER.KIND.NODE")
	schema      = flag.String("schema", fmt.Sprint("workflows", time.Now().UnixNano()), "internal: the schema to use")
	host        = flag.Bool("host", false, "internal: run a node for the measurement kill")
	isMember    = flag.Bool("member", false, "internal: run a node that takes loads from its standard input")
)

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
	service.TuneCollector()
	if flag.Parse(); *url == "" {
		flag.Usage()
		os.Exit(2)
	}
	ctx := context.Background()
	if *host {
		serve(ctx, flag.Arg(0))
		return
	}
	if *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	if *isMember {
		serveLoads(ctx)
		return
	}
	defer dropSchema(ctx, *schema)
	selected := regexp.MustCompile(*only)
	for _, m := range []struct {
		name string
		run  func(context.Context)
	}{
		{"rate", rates},
		{"floor", besideFloor},
		{"expiry", expiringRuns},
		{"delay", distantDatabase},
		{"cold", coldCalls},
		{"idle", idleNodes},
		{"long", longRuns},
		{"kill", kills},
		{"sleep", sleepingRuns},
		{"sweep", sweeps},
		{"cache", cachedViews},
	} {
		if selected.MatchString(m.name) {
			fmt.Printf("== %s\n", m.name)
			m.run(ctx)
		}
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("load average: %s", load)
	}
}

// start starts a node of the named cluster.
func start(ctx context.Context, name string) (_ *troupe.Node, stop func()) {
	return setup{Nodes: 1, URL: *url, Schema: *schema}.startNode(ctx, name)
}

// startNode returns once s.Nodes members are up.
func (s setup) startNode(ctx context.Context, name string) (_ *troupe.Node, stop func()) {
	db := must(postgres.Open(ctx, postgres.Config{URL: s.URL, Schema: s.Schema}))
	node := must(troupe.Start(ctx, troupe.Config{Name: name, NewCluster: name, Store: db, MinMembers: s.Nodes, Log: slog.New(slog.DiscardHandler)}))
	check(node.WhenUp(ctx))
	return node, func() {
		node.Kill()
		check(db.Close())
	}
}
