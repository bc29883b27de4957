//go:build linux

// Command features measures each of Troupe's features at a moderate rate on three nodes, beside
// its usual alternative in Go. See docs/benchmarks/features.md.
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
	flag.Float64Var(&p.rate, "rate", 100, "operations a second")
	flag.DurationVar(&p.length, "for", 8*time.Second, "the length of each measurement")
	flag.DurationVar(&p.webhookAfter, "webhook", 2*time.Second, "the time from the start of a run to its webhook")
	flag.StringVar(&p.profile, "profile", "", "a prefix for the files of CPU profiles")
	flag.BoolVar(&p.statements, "statements", false, "list the statements of each side; the server must have loaded pg_stat_statements")
	only := flag.String("only", "", "a regular expression that selects works")
	withPeers := flag.Bool("peers", true, "also measure the peers")
	flag.Parse()
	if p.url == "" {
		flag.Usage()
		os.Exit(2)
	}
	headroom := make([]byte, 32<<20) // as package app gives the collector
	defer runtime.KeepAlive(headroom)
	selected := regexp.MustCompile(*only)
	fmt.Println("| Work | Side | Median, ms | p99, ms | CPU in Go, µs | In PostgreSQL, µs | Commits | WAL, kB | Allocations |\n|---|---|--:|--:|--:|--:|--:|--:|--:|")
	for _, w := range p.works() {
		if selected.MatchString(w.name) {
			p.compare(w, *withPeers)
		}
	}
}

// compare measures one side after the other, and prints their results.
func (p plan) compare(w work, withPeer bool) {
	ours := p.measure(w, "troupe", w.troupe)
	ours.print(w.name, "troupe")
	if !withPeer {
		return
	}
	theirs := p.measure(w, "peer", w.peer)
	theirs.print(w.name, "peer")
	figure.Print(w.name, figure.Values{"postgres-ratio": ours.postgres / theirs.postgres})
}

func (r result) print(work, side string) {
	fmt.Printf("| %s | %s | %.2f | %.1f | %.0f | %.0f | %.2f | %.1f | %.0f |\n", work, side, r.median, r.p99, r.own, r.postgres, r.commits, r.wal/1000, r.allocations)
	figure.Print(work+" "+side, figure.Values{
		"median-ms": r.median, "p99-ms": r.p99, "go-us": r.own, "postgres-us": r.postgres, "commits": r.commits, "wal-kB": r.wal / 1000,
	})
}
