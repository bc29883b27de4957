// Overload offers a wallet service up to five times what its database can do, and measures the calls that succeed. It
// compares Troupe with an ordinary service on net/http and pgx. Each is a process of its own, on a private PostgreSQL.
//
// With -mixed or -disk, it offers Troupe alone both calls and starts of runs.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/troupe-go/troupe/bench/internal/figure"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// serveVariable makes this program one of the services.
const serveVariable = "OVERLOAD_SERVE"

var factors = []float64{0.5, 1, 2, 5}

// A point is the result of one offered load.
type point struct {
	summary
	offered  float64 // calls a second
	recovery time.Duration
}

// A curve has the points of one service.
type curve struct {
	name   string
	points []point
}

func main() {
	if name := os.Getenv(serveVariable); name != "" {
		services[name].serve()
		return
	}
	names := flag.String("services", "troupe,pgx", "the services to measure")
	length := flag.Duration("for", 16*time.Second, "length of each load, whose second half is measured")
	chart := flag.String("chart", "", "file for the chart")
	mixed := flag.Duration("mixed", 0, "measure deposits and starts of runs instead, with an overload of this length")
	var setup mixedSetup
	flag.IntVar(&setup.nodes, "nodes", 1, "with -mixed or -disk, the number of processes")
	flag.DurationVar(&setup.perRow, "row", perRow, "with -mixed, the time that the database takes to write a row")
	flag.StringVar(&setup.service, "orders", "shop", "with -mixed: shop, whose orders make three calls, or saga, whose orders have a child")
	disk := flag.Bool("disk", false, "measure calls, transactions and starts on a disk that writes 60 rows a second instead")
	flag.Parse()
	if *disk {
		if err := measureDisk(context.Background(), setup.nodes); err != nil {
			exit(fmt.Errorf("slow disk: %w", err))
		}
		return
	}
	if *mixed > 0 {
		if err := measureMixed(context.Background(), setup, *mixed); err != nil {
			exit(fmt.Errorf("mixed load: %w", err))
		}
		return
	}
	var curves []curve
	fmt.Println("| Service | Load | Offered a second | Successful a second | Their p99 | Normal again after |\n|---|--:|--:|--:|--:|--:|")
	for name := range strings.SplitSeq(*names, ",") {
		c, err := measure(context.Background(), name, *length)
		if err != nil {
			exit(fmt.Errorf("%s: %w", name, err))
		}
		curves = append(curves, c)
	}
	if err := drawChart(*chart, curves); err != nil {
		exit(err)
	}
	for _, c := range curves {
		if err := c.checkTargets(); c.name == "troupe" && err != nil {
			exit(err)
		}
	}
}

func exit(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func measure(ctx context.Context, name string, length time.Duration) (curve, error) {
	c := curve{name: name}
	db, err := postgrestest.Start()
	if err != nil {
		return c, err
	}
	defer db.Close()
	to, stop, err := start(ctx, name, db.URL())
	if err != nil {
		return c, err
	}
	defer stop()
	capacityFor(to.deposit, 2*time.Second) // places the shards, and opens connections
	if err := limitDatabase(ctx, db.URL(), perRow, services[name].keyTable); err != nil {
		return c, err
	}
	capacity := capacityFor(to.deposit, 4*time.Second)
	for _, factor := range factors {
		p := point{offered: factor * capacity}
		result := offer(to.deposit, p.offered, length, length/2)
		if factor > factors[0] {
			p.recovery = to.awaitNormal(factors[0]*capacity, c.points[0].p99)
		}
		p.summary = result()
		c.points = append(c.points, p)
		fmt.Printf("| %s | %g | %.0f | %.0f | %d ms | %.0f s |\n", name, factor, p.offered, p.rate, p.p99.Milliseconds(), p.recovery.Seconds())
		figure.Print(fmt.Sprint(name, " ", factor), figure.Values{"rate": p.rate, "p99-ms": p.p99.Seconds() * 1000, "normal-s": p.recovery.Round(time.Second).Seconds()})
	}
	return c, nil
}

// checkTargets compares the rates at twice and five times the capacity with the peak of the same run.
func (c curve) checkTargets() error {
	peak := 0.0
	for _, p := range c.points {
		peak = max(peak, p.rate)
	}
	twice, fivefold := c.points[2], c.points[3]
	recovery := max(twice.recovery, fivefold.recovery)
	if twice.rate < 0.8*peak || fivefold.rate < 0.6*peak || recovery > 15*time.Second {
		return fmt.Errorf("%.2f and %.2f of the peak rate, and normal after %v; want 0.8, 0.6 and 15 s", twice.rate/peak, fivefold.rate/peak, recovery)
	}
	return nil
}
