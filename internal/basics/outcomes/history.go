package outcomes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	historyMinutes = 60
	maxRows        = 40 // of a node, for each of the three rankings
)

// Charts has the tally of each kind of work in each minute, by the Unix time of that minute's start.
type Charts map[string]map[int64]*Tally

func (c Charts) at(kind string, minute int64) *Tally {
	if c[kind] == nil {
		c[kind] = map[int64]*Tally{}
	}
	if c[kind][minute] == nil {
		c[kind][minute] = new(Tally)
	}
	return c[kind][minute]
}

// Merge calls combine for each minute of other from a time on, with that minute of c.
func (c Charts) Merge(other Charts, from time.Time, combine func(own, other *Tally)) {
	for kind, minutes := range other {
		for minute, t := range minutes {
			if t != nil && minute >= from.Unix() {
				combine(c.at(kind, minute), t)
			}
		}
	}
}

// KeepLarger combines two readings of the same minute, one of which may lack some members.
func KeepLarger(own, other *Tally) {
	if other.Count() > own.Count() {
		*own = *other
	}
}

// A Row is the last hour of one series. Its arrays have a value for each minute.
type Row struct {
	Key
	Label   string                  `json:"label"`
	Total   Tally                   `json:"total"`
	Counts  [historyMinutes]uint64  `json:"counts"`
	Errors  [historyMinutes]uint64  `json:"errors"`
	Timed   [historyMinutes]uint64  `json:"timed"`
	Seconds [historyMinutes]float32 `json:"seconds"`
	Nodes   []NodeRow               `json:"nodes"`
}

// A NodeRow is one node's part of a [Row].
type NodeRow struct {
	Node   string `json:"node"`
	Total  Tally  `json:"total"`
	Latest Cause  `json:"latest,omitzero"`
}

// HistoryStart returns the first minute of a history that ends now.
func HistoryStart(now time.Time) time.Time {
	return now.Truncate(time.Minute).Add(-(historyMinutes - 1) * time.Minute)
}

// History returns the charts of all work in the hour from a time, and the rows of the busiest, slowest and most failing.
func (r *Record) History(node string, from time.Time) (Charts, []*Row) {
	charts, rows := Charts{}, []*Row{}
	for _, s := range r.All() {
		if row := s.row(node, from, charts); row.Total != (Tally{}) {
			rows = append(rows, row)
		}
	}
	top := map[Key]*Row{}
	for _, rank := range []func(*Tally) float64{
		func(t *Tally) float64 { return float64(t.Count()) },
		func(t *Tally) float64 { return t.Seconds / float64(max(t.Timed(), 1)) },
		func(t *Tally) float64 { return float64(t.errors()+t.Late) / float64(t.Count()+1) },
	} {
		sorting.Stable(rows, func(a, b *Row) int { return cmp.Compare(rank(&b.Total), rank(&a.Total)) })
		for _, row := range rows[:min(len(rows), maxRows)] {
			top[row.Key] = row
		}
	}
	return charts, slices.Collect(maps.Values(top))
}

// row also adds the series to charts.
func (s *Series) row(node string, from time.Time, charts Charts) *Row {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flush(time.Now())
	row := &Row{Key: s.Key, Label: s.String()}
	for _, p := range s.minutes {
		if i := int(p.Start.Sub(from) / time.Minute); i >= 0 && i < historyMinutes {
			row.Counts[i], row.Errors[i], row.Timed[i], row.Seconds[i] = p.Count(), p.errors(), p.Timed(), float32(p.Seconds)
			row.Total.Add(&p.Tally)
			charts.at(s.Kind, p.Start.Unix()).Add(&p.Tally)
		}
	}
	row.Nodes = []NodeRow{{Node: node, Total: row.Total}}
	if latest := s.latestCause(); latest.At.After(from) {
		row.Nodes[0].Latest = latest
	}
	return row
}

// MergeRows adds up the rows that several nodes have for the same work, and sorts them by their labels.
func MergeRows(rows []*Row) []*Row {
	sorting.Stable(rows, func(a, b *Row) int { return cmp.Compare(a.Label, b.Label) })
	merged := []*Row{}
	for _, row := range rows {
		if len(merged) == 0 || merged[len(merged)-1].Label != row.Label {
			merged = append(merged, row)
			continue
		}
		into := merged[len(merged)-1]
		into.Total.Add(&row.Total)
		addEach(into.Counts[:], row.Counts[:])
		addEach(into.Errors[:], row.Errors[:])
		addEach(into.Timed[:], row.Timed[:])
		addEach(into.Seconds[:], row.Seconds[:])
		into.Nodes = append(into.Nodes, row.Nodes...)
	}
	return merged
}

// KeepRows adds the minutes of an earlier reading, which may have members that have left since, as [KeepLarger] does. The
// hour of that reading begins earlier by age. Total and Nodes remain those of the current members.
func KeepRows(rows, earlier []*Row, age time.Duration) []*Row {
	shift := int(age / time.Minute)
	for _, old := range earlier {
		row := &Row{Key: old.Key, Label: old.Label, Nodes: []NodeRow{}}
		at := slices.IndexFunc(rows, func(r *Row) bool { return r.Key == old.Key })
		if at >= 0 {
			row = rows[at]
		}
		for from := max(shift, 0); from < min(historyMinutes, historyMinutes+shift); from++ {
			if to := from - shift; old.Counts[from] > row.Counts[to] {
				row.Counts[to], row.Errors[to], row.Timed[to], row.Seconds[to] = old.Counts[from], old.Errors[from], old.Timed[from], old.Seconds[from]
			}
		}
		isMissing := at < 0 && sum(row.Counts[:]) > 0
		if isMissing && !slices.ContainsFunc(rows, func(r *Row) bool { return r.covers(old.Key) }) {
			rows = append(rows, row)
		}
	}
	return rows
}

// RowsToKeep returns copies of the busiest rows, with only what [KeepRows] needs.
func RowsToKeep(rows []*Row) (kept []*Row) {
	for _, r := range rows {
		kept = append(kept, &Row{Key: r.Key, Label: r.Label, Counts: r.Counts, Errors: r.Errors, Timed: r.Timed, Seconds: r.Seconds})
	}
	sorting.Stable(kept, func(a, b *Row) int { return cmp.Compare(sum(b.Counts[:]), sum(a.Counts[:])) })
	return kept[:min(len(kept), 3*maxRows)]
}
