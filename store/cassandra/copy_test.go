package cassandra

import (
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A migration that adds a table or a column must add it to storecopy.Tables, which TestCopy checks. It then fails here
// until a rule converts it.
func TestEveryCopiedTableHasARule(t *testing.T) {
	convertedColumns := map[string]int{
		"clusters": 4, "leases": 4, "rings": 5, "locks": 5, "shards": 8, "projections": 8, "projection_offsets": 4, "state": 6,
		"inbox_messages": 15, "inbox_dead_letters": 15, "journal_index_entries": 7, "journal_floors": 3, "journal_snapshots": 8,
		"journal_results": 7, "journal_retained": 8, "journal_events": 10,
	}
	hasRule := map[string]bool{}
	for _, rule := range tableRules {
		hasRule[rule.Name] = true
	}
	for _, rule := range entityRules {
		hasRule[rule.Name] = true
	}
	for _, table := range storecopy.Tables {
		if !hasRule[table.Name] || len(table.Columns) != convertedColumns[table.Name] {
			t.Errorf("table %s has a rule: %t, for %d of its %d columns", table.Name, hasRule[table.Name], convertedColumns[table.Name], len(table.Columns))
		}
	}
}

func TestPrunedEventsAreDividedAmongTheirFeeds(t *testing.T) {
	former := []hint.PrunedEvents{{Shard: "a", Head: 50, Seqs: cql.Span{First: 3, Last: 5}}, {Shard: "b", Head: 60, Seqs: cql.Span{First: 6, Last: 9}}}
	for pruned, want := range map[cql.Span]string{
		{First: 3, Last: 4}:   "[{a 50 {3 4}}]",
		{First: 5, Last: 6}:   "[{a 50 {5 5}} {b 60 {6 6}}]",
		{First: 3, Last: 12}:  "[{a 50 {3 5}} {b 60 {6 9}} {own 70 {10 12}}]",
		{First: 11, Last: 12}: "[{own 70 {11 12}}]",
	} {
		if got := fmt.Sprint(feedUpdate{Shard: "own", Pruned: pruned, Former: former}.prunedByFeed(70)); got != want {
			t.Errorf("events %v: got %s, want %s", pruned, got, want)
		}
	}
}

func TestACopyOpensAnotherGenerationWhenItsLanesAreFull(t *testing.T) {
	w := &bulkWriter{lanesAtOnce: 2, classes: map[hint.Class]*hint.Directory{}}
	byLane := map[int]int{}
	for range 3 * hint.LaneCapacity {
		byLane[w.newRef("c", hint.DeadClass).Lane-hint.FirstLane]++
	}
	want := fmt.Sprint([]hint.Generation{{First: hint.FirstLane, Lanes: 2, Stage: hint.StageFull, Added: 2 * hint.LaneCapacity, Deleted: 0}, {First: hint.FirstLane + 2, Lanes: 2, Stage: hint.StageOpen, Added: hint.LaneCapacity, Deleted: 0}})
	if got := fmt.Sprint(w.classes[hint.Class{Cluster: "c", Name: hint.DeadClass}].Generations); got != want || len(byLane) != 4 || byLane[0] > hint.LaneCapacity+bulkLaneRun {
		t.Errorf("got %s with the hints %v, want %s", got, byLane, want)
	}
}

// A few large rows must not make each page of their table small, because the stop lasts until all pages are read.
func TestAnAuditPageHasAsManyRowsAsFitIfTheLargestComeTogether(t *testing.T) {
	type rows struct{ count, size int }
	for _, tt := range []struct {
		large []rows
		want  int
	}{
		{nil, driver.MaxPage},
		{[]rows{{3, 7 << 20}}, driver.MaxPage},
		{[]rows{{5000, 32 << 10}, {1, 1 << 20}}, 1 + 15*32},
		{[]rows{{5000, 1 << 20}}, 16},
		{[]rows{{5000, 8 << 20}}, minAuditPage},
	} {
		a, insert := newAudit(), cql.Statement{CQL: `INSERT INTO t (a) VALUES (?)`, Args: []any{""}}
		small := []rows{{2000, 200}}
		for _, r := range slices.Concat(small, tt.large, small) {
			for range r.count {
				a.note(insert, r.size)
			}
		}
		if got := a.tables[insert.CQL].pageRows(); got != tt.want {
			t.Errorf("with the rows %v, a page has %d, want %d", tt.large, got, tt.want)
		}
	}
}
