package main

import (
	"context"
	"flag"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
)

func init() {
	flag.BoolFunc("counts", "only continue replicated maps of counters; see counts.go", func(string) error {
		only = playCounts
		return nil
	})
}

// playCounts continues two durable maps, in which generation 1 has removed a key and counted again.
func playCounts(ctx context.Context, node *troupe.Node) {
	type (
		stock  = crdt.PNCounterMap[string]
		visits = crdt.ORMap[string, crdt.GCounter]
	)
	stocks := must(replica.Open[stock](node, "stock", replica.Durable()))
	pages := must(replica.Open[visits](node, "visits", replica.Durable()))
	if *generation == 1 {
		check(stocks.Update(ctx, replica.Majority, func(w *crdt.Writer, m stock) stock { return m.Add(w, "pen", 10).Remove(w, "pen") }))
		check(pages.Update(ctx, replica.Majority, func(w *crdt.Writer, m visits) visits {
			add := func(c crdt.GCounter) crdt.GCounter { return c.Add(w, 3) }
			return m.Update(w, "home", add).Remove(w, "home").Update(w, "home", add)
		}))
	}
	home, _ := must(pages.Get(ctx, replica.Majority)).Get("home")
	equal("visits", home.Value(), 3)
	check(stocks.Update(ctx, replica.Majority, func(w *crdt.Writer, m stock) stock { return m.Add(w, "pen", 1) }))
	equal("pens", must(stocks.Get(ctx, replica.Majority)).Get("pen"), int64(*generation))
}
