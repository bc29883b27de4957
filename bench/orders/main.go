// Command orders runs an order-entry workload on Troupe and in hand-written SQL, and checks the data
// of both. The workload is derived from TPC-C. It is no TPC benchmark, and its results cannot be
// compared with published ones. Run it on Linux with make bench-orders.
//
// A style is plain, tuned, or some of ordered, cached, nofind, grouped, together, locked and renamed, joined by _.
package main

import (
	"flag"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/versus"
)

var workload = versus.Workload{
	SQLSides: []string{"steps", "batched"},
	OnSQL: func(pool *pgxpool.Pool, side string) versus.System {
		return driver{&onSQL{pool: pool, batched: side == "batched"}}
	},
	OnTroupe: func(n *troupe.Node, style string) (versus.System, error) {
		s, err := join(n, styleOf(style))
		return driver{s}, err
	},
}

func main() {
	flag.IntVar(&warehouses, "warehouses", warehouses, "each has ten terminals")
	workload.Main()
}

type counts = versus.Counts

// A driver implements versus.System.
type driver struct{ system }

func (d driver) Fill() error      { return d.fill(initial()) }
func (d driver) Terminals() int   { return warehouses * districts }
func (d driver) Counters() counts { return d.counters() }

func (d driver) Run(terminal int, end time.Time, t *versus.Tally) {
	for time.Now().Before(end) {
		transact(d.system, terminal, end, t)
	}
}

func (d driver) Check(acknowledged versus.Tally) error {
	all, err := d.dump()
	if err != nil {
		return err
	}
	return check(all, acknowledged.Counts)
}
