// Command market runs a marketplace on Troupe and in hand-written SQL, and checks the data of both. The workload is
// derived from the Online Marketplace benchmark (Laigner and others, 2025), and its results cannot be compared with
// published ones. Run it on Linux with make bench-market.
//
// A style is plain, together, concurrent, sending, tuned (which is both of those) or workflow.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/versus"
)

var workload = versus.Workload{
	SQLSides: []string{"batched"},
	OnSQL:    func(pool *pgxpool.Pool, _ string) versus.System { return driver{&onSQL{pool}} },
	OnTroupe: func(n *troupe.Node, style string) (versus.System, error) {
		s, err := join(n, styleOf(style), fakeBank{})
		return driver{s}, err
	},
}

func main() {
	flag.BoolVar(&skewed, "skewed", false, "a few sellers and products get most of the orders")
	workload.Main()
}

// A driver implements versus.System.
type driver struct{ system }

func (d driver) Terminals() int { return terminals }

func (d driver) Counters() versus.Counts {
	return versus.Counts{"executions checkout": float64(executions.Load())}
}

func (d driver) Fill() error {
	ctx := context.Background()
	if db, ok := d.system.(*onSQL); ok {
		if _, err := db.pool.Exec(ctx, schema); err != nil {
			return err
		}
	}
	return versus.Each(sellers*perSeller, 64, func(i int) error { return d.list(ctx, productName(i/perSeller, i%perSeller), Offer{1, 1000, 1}) })
}

func (d driver) Run(n int, end time.Time, tally *versus.Tally) {
	t := terminal{system: d.system, Tally: tally, n: n, end: end}
	for time.Now().Before(end) {
		t.step(context.Background())
	}
	facts, _ := json.Marshal(t.history) // it has only strings and integers
	tally.Facts = append(tally.Facts, facts)
}

func (d driver) Check(acknowledged versus.Tally) error {
	var all history
	for _, facts := range acknowledged.Facts {
		var h history
		if err := json.Unmarshal(facts, &h); err != nil {
			return err
		}
		all = history{append(all.Outcomes, h.Outcomes...), append(all.Changes, h.Changes...), append(all.Broken, h.Broken...)}
	}
	stored, err := d.dump(context.Background())
	if err != nil {
		return err
	}
	if broken := check(stored, all); len(broken) > 0 {
		return fmt.Errorf("%d breaches of the criteria: %.600s", len(broken), strings.Join(broken, "; "))
	}
	return nil
}
