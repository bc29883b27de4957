package report

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// keepers is how many members save the cluster's charts when one leaves.
const keepers = 3

// A clusterHistory is the part of an activity that outlasts a rolling deployment.
type clusterHistory struct {
	Charts outcomes.Charts  `json:"charts"`
	Starts map[int64]string `json:"starts"` // the version of each member's program, by the Unix time of its start
	From   time.Time        `json:"from"`
	Rows   []*outcomes.Row  `json:"rows"`
}

// An Activity is the response to GET /cluster/activity: the work of the last hour.
type Activity struct {
	clusterHistory
	At      time.Time `json:"at"`
	Buckets []float64 `json:"bucketSeconds"`
	Missing []string  `json:"missing,omitempty"` // the members that have not reported
}

// An activityReport is one node's part of an activity.
type activityReport struct {
	Started time.Time
	Charts  outcomes.Charts
	Rows    []*outcomes.Row
	Kept    *clusterHistory // from the last activity that the node has gathered, or nil
}

// An activityReader gathers the members' records of outcomes. It keeps the result, so that the work
// of a member stays in the charts after that member has left.
type activityReader struct {
	node    *troupe.Node
	started time.Time
	kept    atomic.Pointer[clusterHistory]
}

// report returns this node's part of the activity since a time.
func (a *activityReader) report(from time.Time) *activityReport {
	charts, rows := outcomes.Of(a.node.Component).History(a.node.ID().Address.String(), from)
	return &activityReport{a.started, charts, rows, a.kept.Load()}
}

// gather adds up the members' parts, and fills in what departed members had contributed from the
// histories that any member has kept. It takes the larger tally of each minute, so nothing counts
// twice.
func (a *activityReader) gather(ctx context.Context) Activity {
	view, now := a.node.View(), time.Now()
	all := clusterHistory{Charts: outcomes.Charts{}, Starts: map[int64]string{}, From: outcomes.HistoryStart(now)}
	doc := Activity{clusterHistory: all, At: now, Buckets: outcomes.Bounds[:]}
	earlier := []*clusterHistory{a.kept.Load()}
	for i, r := range askAll[activityReport](ctx, a.node, view, activityRequest{From: doc.From.Unix()}) {
		if r.Err != nil {
			doc.Missing = append(doc.Missing, view.Members[i].Address.String())
			continue
		}
		all.Charts.Merge(r.Value.Charts, doc.From, (*outcomes.Tally).Add)
		all.Starts[r.Value.Started.Unix()] = view.Members[i].AppVersion
		doc.Rows, earlier = append(doc.Rows, r.Value.Rows...), append(earlier, r.Value.Kept)
	}
	doc.Rows = outcomes.MergeRows(doc.Rows)
	for _, kept := range earlier {
		if kept != nil {
			all.Charts.Merge(kept.Charts, doc.From, outcomes.KeepLarger)
			doc.Rows = outcomes.KeepRows(doc.Rows, kept.Rows, doc.From.Sub(kept.From))
			maps.Copy(all.Starts, kept.Starts)
		}
	}
	maps.DeleteFunc(all.Starts, func(at int64, _ string) bool { return at < doc.From.Unix() })
	all.Rows = outcomes.RowsToKeep(doc.Rows)
	a.kept.Store(&all)
	return doc
}

// keepIfLeaving gathers the activity while a member that leaves can still report its part.
func (a *activityReader) keepIfLeaving(e troupe.Event) {
	changed, ok := e.(troupe.MemberChanged)
	if !ok || changed.Member.Status != troupe.Leaving {
		return
	}
	staying := slices.DeleteFunc(slices.Clone(a.node.View().Members), func(m troupe.Member) bool { return m.Status != troupe.Up })
	if slices.ContainsFunc(last(staying, keepers), func(m troupe.Member) bool { return m.ID == a.node.ID() }) {
		go a.gather(wake.Context(a.node.Done()))
	}
}

// addSpreadProblems adds the work whose failures are a problem only if those of all members are counted together.
func (a *activityReader) addSpreadProblems(ctx context.Context, view *troupe.View, reports []Report, o *Overview) {
	var suspects []outcomes.Suspect
	for _, r := range reports {
		if r.err != nil && !errors.Is(r.err, errNoReporter) { // the overview must not wait for a silent member twice
			return
		}
		suspects = append(suspects, r.Suspects...)
	}
	keys := outcomes.Shared(suspects)
	if len(keys) == 0 {
		return
	}
	parts, nodes := map[string][]outcomes.Recent{}, map[string][]string{}
	for i, r := range askAll[map[string]outcomes.Recent](ctx, a.node, view, recentRequest{Keys: keys}) {
		for label, part := range r.Value {
			parts[label] = append(parts[label], part)
			nodes[label] = append(nodes[label], view.Members[i].Address.String())
		}
	}
	for _, key := range keys {
		w, found := outcomes.Judge(key, parts[key.String()], time.Now())
		if found && !slices.ContainsFunc(o.Problems, func(p Problem) bool { return explains(p.Why, p.About, w) }) {
			o.Problems = append(o.Problems, Problem{display.WaitsOf(a.node, []troupe.Wait{w})[0], nodes[key.String()]})
		}
	}
}
