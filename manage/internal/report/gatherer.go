package report

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/shard"
)

// overviewTTL is how long an overview is served again, so that the cost of gathering does not grow with
// the number of clients.
const overviewTTL = 250 * time.Millisecond

// A gatherer builds overviews. Concurrent requests share one round of reports.
type gatherer struct {
	node     *troupe.Node
	timeline *timeline
	actions  *auditLog
	activity *activityReader
	measure  atomic.Bool // a client has asked for it since the last round

	lock chan struct{} // holds a token during a round, and guards last
	last Gathered
}

// latest returns the last overview, or gathers a new one if that is too old.
func (g *gatherer) latest(ctx context.Context, measure bool) (Gathered, error) {
	if measure {
		g.measure.Store(true)
	}
	select {
	case g.lock <- struct{}{}:
		defer func() { <-g.lock }()
	case <-ctx.Done():
		return Gathered{}, ctx.Err()
	}
	if time.Since(g.last.At) >= overviewTTL {
		g.last = g.gather(context.WithoutCancel(ctx)) // Other clients wait for the same round.
	}
	return g.last, nil
}

// gather asks all members for their reports, and merges them. A node that has not joined lists
// itself, so that its dashboard shows why.
func (g *gatherer) gather(ctx context.Context) Gathered {
	view := g.node.View()
	members := view.Members
	if _, joined := view.SelfMember(); !joined {
		members = append(slices.Clone(members), troupe.Member{ID: view.Self, Release: release.Current})
	}
	reports := make([]Report, len(members))
	request := reportRequest{Measure: g.measure.Swap(false)}
	var wg sync.WaitGroup
	for i, m := range members {
		if m.ID != view.Self && !view.Reachable(m.ID) {
			reports[i].err = errUnreachable
			continue
		}
		wg.Go(func() { reports[i] = g.ask(ctx, m.ID, request) })
	}
	stored := g.actions.stored(ctx)
	wg.Wait()
	g.addShardStats(ctx, members, reports)
	doc := Gathered{Lost: display.WaitsOf(g.node, g.timeline.lostMembers()), Versions: map[string]string{}, Uptimes: map[string]int64{}}
	doc.Overview = Overview{Cluster: g.node.Name(), Self: view.Self.Address.String(), At: time.Now()}
	doc.Timeline, _ = g.timeline.read()
	for _, bound := range observe.Bounds {
		doc.Buckets = append(doc.Buckets, bound.Seconds())
	}
	for i, m := range members {
		doc.add(view, m, reports[i])
		doc.Unchecked = union(doc.Unchecked, reports[i].Unchecked, func(subject string) string { return subject })
		doc.Versions[m.Address.String()] = m.AppVersion
		if r := reports[i]; !r.Started.IsZero() {
			doc.Uptimes[m.Address.String()] = int64(r.At.Sub(r.Started).Seconds())
		}
		if reports[i].Decisions != nil { // the report has its actions
			stored = slices.DeleteFunc(stored, func(a Action) bool { return a.Node == m.UID })
		}
	}
	g.activity.addSpreadProblems(ctx, view, reports, &doc.Overview)
	doc.Timeline = append(doc.Timeline, entriesOf(stored)...)
	doc.Repairable = repairableTypes(g.node)
	doc.BusyKeys = busiestKeys(doc.Limits, reports)
	addOverrides(context.WithoutCancel(ctx), g.node, doc.Limits) // a silent member may have used up ctx
	sorting.Stable(doc.Timeline, func(a, b adminjson.TimelineEntry) int { return a.At.Compare(b.At) })
	doc.Timeline = last(doc.Timeline, maxTimeline)
	return doc
}

var errPaused = errors.New("the node that gathers the reports is paused")

// ask returns a member's report. A paused node handles no message, so it reads its own report directly, and does
// not blame the others for their silence.
func (g *gatherer) ask(ctx context.Context, member troupe.ID, q reportRequest) Report {
	wasPaused := g.node.Paused()
	r, err := ask[Report](ctx, g.node, member, q)
	r.err = err
	switch {
	case r.err == nil || !wasPaused || !g.node.Paused():
		return r
	case member == g.node.ID():
		r = reportOf(g.node, nil)
		r.Waits = slices.DeleteFunc(r.Waits, func(w display.Wait) bool { return w.What == string(observe.WaitHost) })
		return r
	default:
		return Report{err: errPaused}
	}
}

// addShardStats fills in the shards of members that serve no reports, by asking their regions.
func (g *gatherer) addShardStats(ctx context.Context, members []troupe.Member, reports []Report) {
	missing := map[troupe.ID]*Report{}
	for i, m := range members {
		if errors.Is(reports[i].err, errNoReporter) {
			missing[m.ID] = &reports[i]
		}
	}
	if len(missing) == 0 {
		return
	}
	regions := shard.Regions(g.node)
	stats := make([]shard.ClusterStats, len(regions))
	var wg sync.WaitGroup
	for i, region := range regions {
		wg.Go(func() { stats[i] = region.ClusterStats(ctx) })
	}
	wg.Wait()
	for i, region := range regions {
		for _, s := range stats[i].Regions {
			if r := missing[s.Node]; r != nil {
				r.Types = append(r.Types, TypeOverview{Name: region.TypeName(), Shards: display.ShardsOf(s.Shards)})
			}
		}
	}
}
