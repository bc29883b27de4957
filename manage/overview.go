package manage

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/exporters"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/shard"
)

// Overview is the response to GET /cluster/overview: the whole cluster, as gathered by one node.
// Nodes are named host:port, and empty lists are omitted.
type Overview struct {
	Cluster     string                    `json:"cluster"`
	Self        string                    `json:"self"`
	At          time.Time                 `json:"at"`
	Nodes       []NodeOverview            `json:"nodes,omitempty"`
	Problems    []Problem                 `json:"problems,omitempty"`
	Timeline    []adminjson.TimelineEntry `json:"timeline,omitempty"` // oldest first
	Inbox       []deliver.Backlog         `json:"inbox,omitempty"`
	Projections []adminjson.Projection    `json:"projections,omitempty"`
	Buckets     []float64                 `json:"bucketSeconds"` // upper bounds; histograms have one more count
	Limits      []adminjson.LimitOverview `json:"limits,omitempty"`
}

// A shownOverview is the whole response to GET /cluster/overview.
type shownOverview struct {
	Overview
	Lost     []Wait            `json:"lost,omitempty"` // members that were removed without leaving, and have not been replaced
	BusyKeys []console.BusyKey `json:"busyKeys,omitempty"`
	Versions map[string]string `json:"versions,omitempty"`      // of the members' programs, by address
	Uptimes  map[string]int64  `json:"uptimeSeconds,omitempty"` // of the members that have reported one
	// Unchecked has the kinds of problem for which some member has not looked since its start.
	Unchecked []string `json:"unchecked,omitempty"`
	// Repairable has the types whose entities this node can repair and erase.
	Repairable []string `json:"repairable,omitempty"`
}

// NodeOverview describes one member.
type NodeOverview struct {
	Address   string                   `json:"address"`
	UID       int64                    `json:"uid,string"`
	Status    string                   `json:"status"`
	Roles     []string                 `json:"roles,omitempty"`
	Release   string                   `json:"release,omitempty"` // of Troupe
	Leader    bool                     `json:"leader"`
	Reachable bool                     `json:"reachable"`
	Drained   bool                     `json:"drained"`
	At        time.Time                `json:"at,omitzero"`     // of its report, on its own clock
	Error     string                   `json:"error,omitempty"` // why there is no report; Types may still list shards
	Types     []TypeOverview           `json:"types,omitempty"`
	Tasks     []adminjson.TaskOverview `json:"tasks,omitempty"`
}

// A Problem is an entry of /why, with the nodes that report it.
type Problem struct {
	Wait
	Nodes []string `json:"nodes"`
}

const (
	gatherTimeout = 2 * time.Second
	overviewTTL   = 250 * time.Millisecond
)

// A gatherer builds overviews. Concurrent requests share one round of reports.
type gatherer struct {
	node     *troupe.Node
	start    sync.Once
	timeline timeline
	crashes  crashLog
	actions  auditLog
	failures failureCount
	activity activityReader
	measure  atomic.Bool // requested since the last round

	lock chan struct{} // guards last
	last shownOverview
}

type gathererKey struct{}

// gathererOf returns the node's gatherer. The first call starts answering other nodes.
func gathererOf(n *troupe.Node) *gatherer {
	g := n.Component(gathererKey{}, func() any { return &gatherer{node: n, lock: make(chan struct{}, 1)} }).(*gatherer)
	g.start.Do(func() {
		g.failures = failureCount{node: n, actions: &g.actions, tallies: map[string]*tally{}, older: map[listing.Entry]listing.Failure{}}
		exporters.LostMembers(n).Store(new(g.timeline.lostMembers))
		g.actions.start(n)
		g.activity.node, g.activity.started = n, time.Now()
		outcomes.Of(n.Component).Start(n.Done())
		n.Events(g.activity.keepIfLeaving)
		n.Events(func(e troupe.Event) { g.timeline.record(n.View(), e) })
		n.Events(g.crashes.record)
		undeclaredProjectionsOf(n) // starts its search, so that the first visitor need not wait for a verdict
		go g.crashes.recall(n)
		go g.timeline.watchIncidents(n)
		if err := serveReports(n, g); err != nil {
			n.Log().Warn("this node cannot report to dashboards", "error", err)
		}
	})
	return g
}

func (g *gatherer) serve(w http.ResponseWriter, r *http.Request, to audience) {
	if wake.IsClosed(g.node.Done()) {
		writeStopped(w, g.node.Err())
		return
	}
	if r.URL.Query().Get("measure") == "true" {
		g.measure.Store(true)
	}
	select {
	case g.lock <- struct{}{}:
	case <-r.Context().Done():
		return
	}
	if time.Since(g.last.At) >= overviewTTL {
		g.last = g.gather(context.WithoutCancel(r.Context()))
	}
	doc := g.last
	<-g.lock
	doc.Problems = slices.Clone(doc.Problems) // other requests share them
	for i, p := range doc.Problems {
		doc.Problems[i].Why = to.why(p.About.Group, p.Why)
	}
	writeJSON(w, http.StatusOK, doc)
}

// writeStopped answers for a node that has stopped. The CLI cuts the message after its colon to get the reason.
func writeStopped(w http.ResponseWriter, cause error) {
	code, reason := adminjson.CodeLeft, "it left the cluster"
	if cause != nil {
		code, reason = adminjson.CodeStopped, cause.Error()
	}
	writeJSON(w, http.StatusServiceUnavailable, struct {
		Message string `json:"message"`
		Code    string `json:"code"`
	}{"This node has stopped: " + reason, code})
}

func (g *gatherer) gather(ctx context.Context) shownOverview {
	view := g.node.View()
	members := view.Members
	if _, joined := view.SelfMember(); !joined {
		members = append(slices.Clone(members), troupe.Member{ID: view.Self, Release: release.Current})
	}
	reports := make([]report, len(members))
	request := reportRequest{Measure: g.measure.Swap(false)}
	var wg sync.WaitGroup
	for i, m := range members {
		if m.ID != view.Self && !view.Reachable(m.ID) {
			reports[i].err = errors.New("unreachable")
			continue
		}
		wg.Go(func() { reports[i] = g.ask(ctx, m.ID, request) })
	}
	stored := g.actions.stored(ctx)
	wg.Wait()
	g.addShardStats(ctx, members, reports)
	doc := shownOverview{Lost: waitsOf(g.node, g.timeline.lostMembers()), Versions: map[string]string{}, Uptimes: map[string]int64{}}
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
			stored = slices.DeleteFunc(stored, func(a action) bool { return a.Node == m.UID })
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
func (g *gatherer) ask(ctx context.Context, member troupe.ID, q reportRequest) report {
	wasPaused := g.node.Paused()
	r := askReport(ctx, g.node, member, q)
	switch {
	case r.err == nil || !wasPaused || !g.node.Paused():
		return r
	case member == g.node.ID():
		r = reportOf(g.node, nil, "")
		r.Waits = slices.DeleteFunc(r.Waits, func(w Wait) bool { return w.What == string(observe.WaitHost) })
		return r
	default:
		return report{err: errPaused}
	}
}

// addShardStats fills in the shards of members that serve no reports, by asking their regions.
func (g *gatherer) addShardStats(ctx context.Context, members []troupe.Member, reports []report) {
	missing := map[troupe.ID]*report{}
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
				r.Types = append(r.Types, TypeOverview{Name: region.TypeName(), Shards: shardsOf(s.Shards)})
			}
		}
	}
}

// add merges a member's report.
func (o *Overview) add(view *troupe.View, m troupe.Member, r report) {
	n := NodeOverview{
		Address: m.Address.String(), UID: m.UID, Status: "NotJoined", Roles: m.Roles, Release: m.Release, Leader: m.ID == view.Leader,
		Reachable: m.ID == view.Self || view.Reachable(m.ID), Drained: r.Drained, At: r.At, Types: r.Types, Tasks: r.Tasks,
	}
	if m.Status != 0 {
		n.Status = m.Status.String()
	}
	if r.err != nil {
		n.Error = r.err.Error()
	}
	excused := errors.Is(r.err, errNoReporter) || errors.Is(r.err, errPaused) || m.Status == troupe.Exiting
	if r.err != nil && !excused {
		o.addProblem(o.Self, Wait{
			What: "member", Why: n.Address + " does not answer: " + n.Error, On: []Blocker{}, Act: "check its process and the network",
		})
	}
	for _, w := range r.Waits {
		o.addProblem(n.Address, w)
	}
	o.Nodes = append(o.Nodes, n)
	o.Limits = addLimits(o.Limits, r.Limits)
	o.Timeline = append(o.Timeline, r.Decisions...)
	o.Inbox = union(o.Inbox, r.Inbox, func(b deliver.Backlog) string { return b.Type })
	o.Projections = union(o.Projections, r.Projections, func(p adminjson.Projection) string { return p.Name })
}

func (o *Overview) addProblem(node string, w Wait) {
	for i, p := range o.Problems {
		same := p.What == w.What && (p.Why == w.Why || sameGroup(p.About, w.About)) && slices.Equal(p.On, w.On)
		if !same {
			continue
		}
		if saysMore(w, p.Wait) {
			o.Problems[i].Wait = w
		}
		o.Problems[i].About.Held = max(p.About.Held, w.About.Held)
		if w.What == string(observe.WaitLimit) { // each node counts only its own work
			o.Problems[i].About.Held = p.About.Held + w.About.Held
		}
		o.Problems[i].Nodes = append(p.Nodes, node)
		return
	}
	at := len(o.Problems)
	if outage.Is(w.Why) { // the cause comes before what it causes on any node
		at = 0
	}
	o.Problems = slices.Insert(o.Problems, at, Problem{w, []string{node}})
}

// saysMore chooses between two nodes' descriptions of one problem. Only the node of a failing worker has its error.
func saysMore(w, other Wait) bool {
	if w.What == string(observe.WaitHanging) || w.What == waitCrashes { // it names the oldest attempt, or has seen the most
		return strings.TrimSuffix(w.Since, "Z") < strings.TrimSuffix(other.Since, "Z")
	}
	return len(w.Why) > len(other.Why)
}

// union appends the elements of more whose keys are not in list.
func union[T any](list, more []T, key func(T) string) []T {
	for _, x := range more {
		if !slices.ContainsFunc(list, func(y T) bool { return key(x) == key(y) }) {
			list = append(list, x)
		}
	}
	return list
}
