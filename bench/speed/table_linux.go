package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

// A work is one measurement of one program.
type work struct {
	build      string // current or released; empty for Pekko
	program    string
	name       string
	processors int // its GOMAXPROCS, or 0 for the default
}

// A row compares Troupe with the release and with a peer.
type row struct {
	name, unit string
	troupe     work
	peerName   string
	peer       work   // zero if the target refers to the release
	target     string // for the ratio
}

func (r row) release() work {
	return work{released, r.troupe.program, r.troupe.name, r.troupe.processors}
}

func table() []row {
	durable := func(name string) work { return work{current, "durable", name, 0} }
	on16 := func(name string) work { return work{current, "durable", name, 16} }
	messages := func(name string) work { return work{current, "messages", name, 0} }
	commands := func(n int, kind string) work { return durable(fmt.Sprintf("%d entities, %[1]d callers: %s", n, kind)) }
	pekko := func(n int) work { return work{name: fmt.Sprint("persist-", n)} }
	return []row{
		{"1,000 entities, keyed", "/s", commands(1000, "postgres with keys"), "Pekko", pekko(1000), "≥ 0.8"},
		{"1,000 entities, keyed, beside the floor", "/s", commands(1000, "postgres with keys"), "floor", commands(1000, "floor with keys"), ""},
		{"1,000 entities, unkeyed", "/s", commands(1000, "postgres"), "Pekko", pekko(1000), "≥ 1.2"},
		{"64 entities, keyed", "/s", commands(64, "postgres with keys"), "Pekko", pekko(64), "≥ 1.2"},
		{"One entity, one caller, keyed", "/s", commands(1, "postgres with keys"), "Pekko", pekko(1), "≥ 1.0"},
		{"Stored, 1,000 entities, keyed", "/s", commands(1000, "Stored with keys"), "", work{}, "≥ 0.95"},
		{"Three nodes, 1,000 remote callers, keyed", "/s", commands(1000, "three nodes with keys"), "", work{}, ""},
		{"Durable messages", "/s", messages("Troupe, messages/s"), "River", messages("River with grouped inserts, jobs/s"), "≥ 1.4"},
		{"A lone durable call", " µs", messages("lone durable ask, µs"), "insert", messages("lone insert, µs"), "≤ 3"},
		{"Replay", "/s", durable("replay: postgres"), "SELECT", durable("replay: plain SELECT"), "≥ 0.6"},
		{"SQLite, 1,000 entities", "/s", commands(1000, "sqlite"), "", work{}, "≥ 0.95"},
		{"SQLite, one entity", "/s", commands(1, "sqlite"), "", work{}, "≥ 0.95"},
		{"An idle entity", " B", durable("bytes per idle entity"), "", work{}, "< 800 B"},
		{"Calls on the same node", "/s", durable("local calls"), "", work{}, "≥ 0.95"},
		{"Runs of 3 steps, 64 callers", "/s", durable("runs, 64 callers"), "", work{}, "≥ 0.95"},
		{"Runs of 3 steps, one caller", "/s", durable("runs, one caller"), "", work{}, "≥ 0.95"},
		{"GOMAXPROCS=16: lock wait of a local call", " ns", on16("lock wait of a local call, ns"), "", work{}, "≤ 1.05"},
		{"GOMAXPROCS=16: lock wait of a keyed command", " ns", on16("lock wait of a keyed command, ns"), "", work{}, "≤ 1.05"},
		{"GOMAXPROCS=16: lock wait of a run", " ns", on16("lock wait of a run, ns"), "", work{}, "≤ 1.05"},
		{"GOMAXPROCS=16: 1 ms for each write", "/s", on16("keyed commands, 1 ms for each write"), "", work{}, "≥ 0.95"},
	}
}

// A sample is the result of one measurement. The costs are per operation.
type sample struct {
	value          float64
	client, server float64 // microseconds of CPU time
	wal            float64 // bytes
}

func byValue(a, b sample) int { return cmp.Compare(a.value, b.value) }

// median returns the round with the median value.
func median(all []sample) sample { return slices.SortedFunc(slices.Values(all), byValue)[len(all)/2] }

func printTable(rows []row, results map[work][]sample) {
	fmt.Println("| Work | Troupe | Release | Peer | ÷ release | ÷ peer | Target |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, r := range rows {
		ours, old, peer := results[r.troupe], results[r.release()], results[r.peer]
		fmt.Printf("| %s | %s | %s | %s %s | %s | %s | %s |\n", r.name, values(ours, r.unit), values(old, r.unit),
			r.peerName, values(peer, r.unit), ratio(ours, old), ratio(ours, peer), r.target)
	}
	fmt.Println("\nFor each operation: µs of CPU time in the nodes + in PostgreSQL, and bytes of WAL.")
	fmt.Println("\n| Work | Troupe | Release | Peer |\n|---|--:|--:|--:|")
	for _, r := range rows {
		if ours := costs(results[r.troupe]); ours != "" {
			fmt.Printf("| %s | %s | %s | %s |\n", r.name, ours, costs(results[r.release()]), costs(results[r.peer]))
		}
	}
}

// printFigures passes every round of each row, and of its peer, to bench/figures.
func printFigures(rows []row, results map[work][]sample) {
	for _, r := range rows {
		for name, all := range map[string][]sample{r.name: results[r.troupe], r.name + ": peer": results[r.peer]} {
			for _, s := range all {
				figure.Print(name, figure.Values{"value": s.value, "go-us": s.client, "postgres-us": s.server, "wal-B": s.wal})
			}
		}
	}
}

func values(all []sample, unit string) string {
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f%s (%.0f–%.0f)", median(all).value, unit, slices.MinFunc(all, byValue).value, slices.MaxFunc(all, byValue).value)
}

// ratio returns the median of each round's ratio, because a shared machine's speed drifts between rounds.
// It is empty if one side lacks a round.
func ratio(a, b []sample) string {
	if len(a) == 0 || len(a) != len(b) {
		return ""
	}
	ratios := make([]sample, len(a))
	for round := range a {
		ratios[round].value = a[round].value / b[round].value
	}
	return fmt.Sprintf("%.2f", median(ratios).value)
}

func costs(all []sample) string {
	if len(all) == 0 || median(all).client == 0 {
		return ""
	}
	s := median(all)
	return fmt.Sprintf("%.1f + %.1f µs, %.0f B", s.client, s.server, s.wal)
}
