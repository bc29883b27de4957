package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
)

// A side is one of the systems or configurations that a row compares.
type side struct {
	name string
	kind kind
}

// A shape is the number of callers, and of steps in each run.
type shape struct{ callers, steps int }

func besideDBOS() []side {
	sides := []side{{"Troupe", steps}}
	if *withDBOS {
		sides = append(sides, side{"DBOS", dbosSteps})
	}
	return sides
}

func rates(ctx context.Context) {
	compare(ctx, *url, besideDBOS(), shape{64, 1}, shape{64, 3}, shape{64, 9}, shape{1, 3})
}

func besideFloor(ctx context.Context) {
	compare(ctx, *url, []side{{"Troupe", steps}, {"floor", floorSteps}}, shape{64, 3}, shape{1, 3})
}

func expiringRuns(ctx context.Context) {
	compare(ctx, *url, []side{{"with expiry", expiring}, {"without", steps}}, shape{64, 3})
}

func distantDatabase(ctx context.Context) {
	proxy := must(pgmeter.NewProxy(*url, 2*time.Millisecond))
	defer proxy.Close()
	conn := must(pgx.Connect(ctx, proxy.URL))
	var took []float64
	for range 51 {
		began := time.Now()
		check(conn.Ping(ctx))
		took = append(took, time.Since(began).Seconds()*1000)
	}
	check(conn.Close(ctx))
	expect("requests counted for the pings", proxy.Requests(), int64(len(took)))
	fmt.Printf("a round trip through the proxy: %.2f ms\n", median(took))
	compare(ctx, proxy.URL, besideDBOS(), shape{64, 3}, shape{1, 3})
}

// samples holds one value for each round.
type samples struct {
	rate, p50     []float64 // runs a second; milliseconds
	nodes, server []float64 // microseconds of CPU for each run
}

func (s *samples) measure(c *cluster, postmaster int, l load) {
	nodes, server := c.cpu(), pgmeter.CPU(postmaster)
	r := c.round(l)
	nodes, server = c.cpu()-nodes, pgmeter.CPU(postmaster)-server
	runs := float64(len(r.Took))
	s.rate = append(s.rate, runs/r.Elapsed.Seconds())
	s.p50 = append(s.p50, median(r.Took))
	s.nodes = append(s.nodes, float64(nodes.Microseconds())/runs)
	s.server = append(s.server, float64(server.Microseconds())/runs)
}

func (s *samples) printFigures(name string) {
	for round, rate := range s.rate {
		figure.Print(name, figure.Values{"rate": rate, "go-us": s.nodes[round], "postgres-us": s.server[round]})
	}
}

func (s *samples) cpu() float64 { return median(s.nodes) + median(s.server) }

func (s *samples) String() string {
	return fmt.Sprintf("%.0f/s (%.0f to %.0f), p50 %.2f ms (%.2f to %.2f), CPU %.0f + %.0f us",
		median(s.rate), slices.Min(s.rate), slices.Max(s.rate), median(s.p50), slices.Min(s.p50), slices.Max(s.p50), median(s.nodes), median(s.server))
}

// compare measures the sides in alternating rounds, and prints a row for each shape.
func compare(ctx context.Context, databaseURL string, sides []side, shapes ...shape) {
	shapes = slices.DeleteFunc(shapes, func(s shape) bool {
		return *onlySteps != 0 && s.steps != *onlySteps || *onlyCallers != 0 && s.callers != *onlyCallers
	})
	if len(shapes) == 0 {
		return
	}
	conn := must(pgx.Connect(ctx, *url))
	postmaster := must(pgmeter.Postmaster(ctx, conn))
	check(conn.Close(ctx))
	var running []*cluster
	var requests []map[shape]float64
	for _, s := range sides {
		requests = append(requests, countRequests(ctx, databaseURL, s, shapes))
	}
	for _, s := range sides {
		c := startCluster(ctx, setup{Kind: s.kind, Nodes: 1, URL: databaseURL})
		defer c.stop(ctx)
		c.warm()
		running = append(running, c)
	}
	for _, work := range shapes {
		results := make([]samples, len(sides))
		for range *rounds {
			for i, c := range running {
				results[i].measure(c, postmaster, load{work.callers, work.steps, *duration})
			}
		}
		fmt.Printf("%d callers, %d steps\n", work.callers, work.steps)
		for i, s := range sides {
			fmt.Printf("  %s: %v, %.2f requests\n", s.name, &results[i], requests[i][work])
			results[i].printFigures(fmt.Sprintf("%s, %d callers, %d steps", s.name, work.callers, work.steps))
		}
		if len(sides) == 2 {
			a, b := &results[0], &results[1]
			fmt.Printf("  ratio: rate %.2f, p50 %.2f, CPU %.2f\n", median(a.rate)/median(b.rate), median(a.p50)/median(b.p50), a.cpu()/b.cpu())
		}
	}
}

// countRequests returns the database requests for each run, periodic ones included. It has a cluster
// and a round of its own, so that the proxy does not slow the timed rounds.
func countRequests(ctx context.Context, databaseURL string, s side, shapes []shape) map[shape]float64 {
	proxy := must(pgmeter.NewProxy(databaseURL, 0))
	defer proxy.Close()
	c := startCluster(ctx, setup{Kind: s.kind, Nodes: 1, URL: proxy.URL})
	defer c.stop(ctx)
	c.warm()
	requests := map[shape]float64{}
	for _, work := range shapes {
		before := proxy.Requests()
		r := c.round(load{work.callers, work.steps, time.Second})
		requests[work] = float64(proxy.Requests()-before) / float64(len(r.Took))
	}
	return requests
}

func longRuns(ctx context.Context) {
	node, stop := start(ctx, "long")
	defer stop()
	a := joinSteps(ctx, node)
	a.round(load{64, 1, time.Second})
	var short, long []float64
	for range *rounds {
		short, long = append(short, a.timed(500).Seconds()), append(long, a.timed(5000).Seconds())
	}
	fmt.Printf("500 steps: %.2f s; 5,000 steps: %.2f s; ratio %.1f\n", median(short), median(long), median(long)/median(short))
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
