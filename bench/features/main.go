//go:build linux

// Command features measures each of Troupe's features at a moderate rate on three nodes, beside its
// usual alternative in Go, with a near and a distant database. See docs/benchmarks/features.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"time"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

var bg = context.Background()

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
	var p plan
	flag.StringVar(&p.url, "url", "", "of a PostgreSQL server on this machine, where each side creates a database (required)")
	flag.IntVar(&p.nodes, "nodes", 3, "the instances of each side, which share this process")
	flag.IntVar(&p.accounts, "accounts", 5000, "the number of accounts")
	flag.IntVar(&p.warmUp, "warm", 3000, "the operations before a measurement; they should reach nearly all of 1,000 shards")
	flag.Float64Var(&p.rate, "rate", 50, "operations a second")
	flag.IntVar(&p.rounds, "rounds", 3, "the number of rounds, in each of which the sides take turns")
	flag.DurationVar(&p.length, "for", 4*time.Second, "the length of a side's turn")
	delay := flag.Duration("delay", time.Millisecond, "added to each round trip to the distant database")
	flag.DurationVar(&p.webhookAfter, "webhook", 2*time.Second, "the time from the start of a run to its webhook")
	flag.StringVar(&p.profile, "profile", "", "a prefix for the files of CPU profiles")
	flag.BoolVar(&p.statements, "statements", false, "list the statements of each side; the server must have loaded pg_stat_statements")
	only := flag.String("only", "", "a regular expression that selects measurements by names such as \"distant calls\" or \"loopback calls\"")
	withPeers := flag.Bool("peers", true, "also measure the peers")
	flag.Parse()
	if p.url == "" {
		flag.Usage()
		os.Exit(2)
	}
	headroom := make([]byte, 32<<20) // as package app gives the collector
	defer runtime.KeepAlive(headroom)
	selected := regexp.MustCompile(*only)
	fmt.Println("| Work | Side | Median, ms | p99, ms | CPU in Go, µs | In PostgreSQL, µs | Commits | WAL, kB | Allocations | Requests |")
	fmt.Println("|---|---|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, w := range p.works() {
		for _, in := range []setting{{"loopback", 0}, {"distant", *delay}} {
			if selected.MatchString(in.name + " " + w.name) {
				p.compare(w, in, *withPeers)
			}
		}
	}
}

// compare prints a result for each side and round. The sides take turns, because the speed of a
// shared machine drifts. Each is warmed up only once, and stays up during the other's turn.
func (p plan) compare(w work, in setting, withPeer bool) {
	runtime.GC() // of the previous work
	name := in.name + " " + w.name
	ours := p.deploy(w, in, "troupe", w.troupe)
	defer ours.finish()
	var theirs *service
	if withPeer {
		theirs = p.deploy(w, in, "peer", w.peer)
		defer theirs.finish()
	}
	for range p.rounds {
		own := ours.measure()
		own.print(name, "troupe")
		if withPeer {
			other := theirs.measure()
			other.print(name, "peer")
			figure.Print(name, figure.Values{"postgres-ratio": own.postgres / other.postgres})
		}
	}
	took := roundTrip(ours.url)
	fmt.Fprintf(os.Stderr, "%s: an empty request takes %.2f ms\n", name, took)
	figure.Print(in.name, figure.Values{"round-trip-ms": took})
}

func (r result) print(work, side string) {
	values := figure.Values{"median-ms": r.median, "p99-ms": r.p99, "postgres-us": r.postgres, "commits": r.commits, "wal-kB": r.wal / 1000}
	requests := ""
	if r.requests > 0 {
		values["requests"] = r.requests
		requests = fmt.Sprintf("%.1f", r.requests)
	}
	fmt.Printf("| %s | %s | %.2f | %.1f | %.0f | %.0f | %.2f | %.1f | %.0f | %s |\n",
		work, side, r.median, r.p99, r.own, r.postgres, r.commits, r.wal/1000, r.allocations, requests)
	figure.Print(work+" "+side, values)
}
