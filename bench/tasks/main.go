// Command tasks measures tasks, views, watches, listing, indexes, transactions, limits and streams on PostgreSQL. See docs/benchmarks.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/service"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
)

var (
	url      = flag.String("url", "", "a PostgreSQL database with fsync on (required); a temporary schema is created in it")
	duration = flag.Duration("for", 4*time.Second, "length of each measurement of a rate")
	only     = flag.String("only", "", "regular expression that selects measurements: rate, requests, sleep, fanout, idle, view, list, purge, index-commands, index-page, transfers, merchant, mixed-writes, limit-fair, limit-free, stream, limit-backlog")
	profile  = flag.String("cpuprofile", "", "file for a CPU profile")
	schema   = flag.String("schema", fmt.Sprint("tasks", time.Now().UnixNano()), "internal: the schema to use")
	reader   = flag.String("reader", "", "internal: run the reading node of this measurement; the argument is the host's address")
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
	if *reader != "" {
		read(ctx, *reader, flag.Arg(0))
		return
	}
	conn := must(pgx.Connect(ctx, *url))
	defer func() { must(conn.Exec(ctx, `DROP SCHEMA IF EXISTS `+pgx.Identifier{*schema}.Sanitize()+` CASCADE`)) }()
	if *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	selected := regexp.MustCompile(*only)
	for _, m := range []struct {
		name string
		run  func(context.Context)
	}{
		{"rate", taskRate},
		{"requests", taskRequests},
		{"sleep", sleepingTasks},
		{"fanout", fanOut},
		{"idle", idleWatches},
		{"view", views},
		{"list", listing},
		{"purge", purging},
		{"index-commands", indexedCommands},
		{"index-page", indexPages},
		{"transfers", transfers},
		{"merchant", merchant},
		{"mixed-writes", mixedWrites},
		{"limit-fair", fairness},
		{"limit-free", freePermits},
		{"stream", streaming},
		{"limit-backlog", backlog},
	} {
		if selected.MatchString(m.name) {
			m.run(ctx)
		}
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("load average: %s", load)
	}
}

func open(ctx context.Context) *postgres.Store {
	return must(postgres.Open(ctx, postgres.Config{URL: *url, Schema: *schema}))
}

// start starts a node. Without seeds it has the role that hosts entities.
func start(ctx context.Context, name string, db store.Store, seeds ...string) (_ *troupe.Node, stop func()) {
	config := troupe.Config{Name: name, NewCluster: name, Store: db, Seeds: seeds, Log: slog.New(slog.DiscardHandler)}
	if len(seeds) == 0 {
		config.Roles = []string{hostRole}
	}
	node := must(troupe.Start(ctx, config))
	check(node.WhenUp(ctx))
	return node, func() {
		node.Kill()
		check(db.Close())
	}
}

// each calls f with the numbers below n as IDs, from several goroutines.
func each(n, goroutines int, f func(id string)) {
	var all sync.WaitGroup
	for g := range goroutines {
		all.Go(func() {
			for i := g; i < n; i += goroutines {
				f(strconv.Itoa(i))
			}
		})
	}
	all.Wait()
}

func percentile(all []time.Duration, p int) time.Duration {
	slices.Sort(all)
	return all[len(all)*p/100].Round(time.Microsecond)
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
