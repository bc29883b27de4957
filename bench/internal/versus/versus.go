// Package versus runs a workload of transactions on Troupe and in hand-written SQL, and checks the data of both.
// Each side has its own database and processes, and the sides take turns.
package versus

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
)

var (
	serverURL = flag.String("url", "", "of a PostgreSQL server on this machine that has loaded pg_stat_statements; each side creates a database")
	port      = flag.Int("port", 28201, "the first of the nodes' ports on 127.0.0.1")
	styles    = flag.String("styles", "plain,together,tuned", "the sides on Troupe; the command's documentation lists them")
	sizes     = flag.String("nodes", "1,3", "the sizes of the clusters, up to 5")
	rounds    = flag.Int("rounds", 3, "for each size")
	warmUp    = flag.Int("warm", 2000, "the checkouts or transactions that each side completes before its first round")
	length    = flag.Duration("for", 3*time.Second, "of a round")
	delay     = flag.Duration("delay", 0, "that a proxy adds to each round trip to the database")
	crashes   = flag.Bool("crash", true, "at the end, kill one node under load and then all nodes, and check the data again")
	profiles  = flag.String("profiles", "", "a directory for the nodes' profiles of CPU time and of allocations")
	workerOf  = flag.String("worker", "", "internal: run one process of this side")
)

func exitOn(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%.1000v\n", err)
		os.Exit(1)
	}
}

func must[T any](v T, err error) T {
	exitOn(err)
	return v
}

// A Workload has the implementations that are compared.
type Workload struct {
	SQLSides []string
	OnSQL    func(pool *pgxpool.Pool, side string) System
	OnTroupe func(n *troupe.Node, style string) (System, error)
}

// A System is one implementation, in one process.
type System interface {
	Fill() error
	Terminals() int
	// Run is one terminal's round.
	Run(terminal int, end time.Time, t *Tally)
	// Check compares all data with what the terminals have seen.
	Check(acknowledged Tally) error
	// Counters may have "executions KIND" and "requests".
	Counters() Counts
}

// Main runs the command.
func (w Workload) Main() {
	flag.Parse()
	if *workerOf != "" {
		w.serve(*workerOf, must(strconv.Atoi(*sizes)))
		return
	}
	if *serverURL == "" {
		exitOn(errors.New("set -url, or run make bench-orders"))
	}
	sides := w.createSides()
	for size := range strings.SplitSeq(*sizes, ",") {
		inParallel(sides, func(s *side) { s.restart(must(strconv.Atoi(size))) })
		w.compare(sides, size)
	}
	for _, s := range sides {
		if *crashes && len(s.processes) > 2 {
			fmt.Printf("%s while a node is killed, survivors only: %v\n", s.name, s.crash())
		}
	}
	inParallel(sides, func(s *side) {
		if *crashes {
			s.restart(1)
		} else {
			s.require(command{Check: s.acknowledged})
		}
		for _, p := range s.processes {
			p.kill()
		}
		fmt.Printf("%s: all consistency conditions hold; %.0f calls failed\n", s.name, s.acknowledged.Counts["errors"])
	})
}

func inParallel(sides []*side, f func(*side)) {
	var all sync.WaitGroup
	for _, s := range sides {
		all.Go(func() { f(s) })
	}
	all.Wait()
}

// createSides returns those of SQL first.
func (w Workload) createSides() (sides []*side) {
	ctx := context.Background()
	admin := must(pgx.Connect(ctx, *serverURL))
	must(admin.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`))
	database := must(url.Parse(*serverURL))
	if *delay > 0 {
		database = must(url.Parse(must(pgmeter.NewProxy(*serverURL, *delay)).URL))
	}
	for i, name := range slices.Concat(w.SQLSides, strings.Split(*styles, ",")) {
		must(admin.Exec(ctx, `CREATE DATABASE `+pgx.Identifier{name}.Sanitize()))
		database.Path = "/" + name
		sides = append(sides, &side{name: name, sql: i < len(w.SQLSides), url: database.String(), port: *port + 5*i, admin: admin, db: must(pgx.Connect(ctx, database.String()))})
	}
	return sides
}

// compare warms the sides up, runs their rounds in turn, and prints the results.
func (w Workload) compare(sides []*side, size string) {
	for _, s := range sides {
		s.warmUp()
		must(s.db.Exec(context.Background(), `ANALYZE`))
	}
	sums, rates := make([]Tally, len(sides)), make([][]float64, len(sides))
	for range *rounds {
		for i, s := range sides {
			profile := ""
			if *profiles != "" {
				profile = filepath.Join(*profiles, s.name+size+"-*.pprof")
			}
			t := s.round(*length, profile)
			sums[i].add(t)
			rates[i] = append(rates[i], t.rate())
		}
	}
	rate := func(i int) float64 { return quantile(slices.Clone(rates[i]), 0.5) }
	cpu := func(i int) float64 { return sums[i].per("go") + sums[i].per("postgres") }
	for i, s := range sides {
		fmt.Printf("%s on %d, rounds %.0f: %v\n", s.name, len(s.processes), rates[i], sums[i])
		name := s.name + " " + size
		figure.Print(name, figure.Values{"go-us": sums[i].per("go"), "postgres-us": sums[i].per("postgres"), "wal-kB": sums[i].per("wal") / 1e3})
		for _, inRound := range rates[i] {
			figure.Print(name, figure.Values{"rate": inRound})
		}
		for j := 0; j < len(w.SQLSides) && !s.sql; j++ {
			fmt.Printf("  to %s: rate %.2f; work for each CPU second %.2f\n", sides[j].name, rate(i)/rate(j), cpu(j)/cpu(i))
		}
	}
}
