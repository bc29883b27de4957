package report

import (
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
)

// A Report is one node's part of an [Overview].
type Report struct {
	At          time.Time // on the node's own clock
	Started     time.Time `json:",omitzero"`
	Drained     bool
	Types       []TypeOverview
	Tasks       []adminjson.TaskOverview
	Limits      []adminjson.LimitOverview
	Waits       []display.Wait
	Decisions   []adminjson.TimelineEntry // the entries of the timeline that only this node has
	Inbox       []deliver.Backlog
	Projections []adminjson.Projection
	BusyKeys    map[string][]work.BusyKey // by limit
	Suspects    []outcomes.Suspect        `json:",omitempty"` // work that may be failing if all members are counted
	Unchecked   []string                  `json:",omitempty"` // see jobs.Unchecked
	Retired     []string                  // the workflows among Types that it has joined only for their stored runs

	err error // why the gatherer has no report of the member
}

// These bound a report, whose size must not grow with the node's load.
const (
	maxEntities = 8  // hot or slow, for each type
	maxBusyKeys = 20 // of each limit
	maxWaits    = 10 // of each kind
)

// reportOf reads this node's state for a report. It makes no request to the store or to another
// node, so it also works in an outage and while the node is paused. slow has the slow entities by
// type.
func reportOf(n *troupe.Node, slow map[string][]adminjson.SlowEntity) Report {
	unchecked := jobs.Unchecked(n) // first, so that a check which ends meanwhile has its problems in the report
	r := Report{Unchecked: unchecked, Drained: shardhook.Drained(n), Inbox: deliver.Backlogs(n), Tasks: tasksOf(n), Limits: limitsOf(n)}
	r.BusyKeys = map[string][]work.BusyKey{}
	for _, l := range r.Limits {
		r.BusyKeys[l.Name] = work.Busiest(work.EndpointOf(n.Component, l.Name).BusyKeys(), maxBusyKeys)
	}
	counts := map[string]int{}
	for _, w := range display.WaitsOf(n, Why(n.Why(), shard.Regions(n), n).Waits) {
		throttled := w.What == string(observe.WaitLimit) && w.Act == "" // only a pause needs an operator
		if w.What == string(observe.WaitRunning) || throttled {         // not a problem, and Tasks has it
			continue
		}
		counts[w.What]++
		if counts[w.What] <= maxWaits {
			r.Waits = append(r.Waits, w)
		} else if counts[w.What] == maxWaits+1 {
			r.Waits = append(r.Waits, display.Wait{What: w.What, Why: "there are more of this kind", On: []display.Blocker{}, Act: "read /why on the node"})
		}
	}
	undeclared := UndeclaredProjectionsOf(n)
	for _, p := range union(extension.Open((*projection.Projection)(nil)).Latest(n), undeclared.latest(), func(s projection.Status) string { return s.Name }) {
		r.Projections = append(r.Projections, undeclared.Describe(p))
	}
	r.At = time.Now()
	for _, region := range shard.Regions(n) {
		name := region.TypeName()
		m := observe.Of(n).Meter(name)
		handler, commit := m.Handler.Read(), m.Commit.Read()
		t := TypeOverview{
			Name: name, Shards: display.ShardsOf(region.Hosted()), Queued: m.Queued.Load(),
			Handler: handler.Counts[:], Commit: commit.Counts[:], Failures: m.Failures.Load() + m.Redeliveries.Load(),
		}
		t.Slow = slow[name][:min(len(slow[name]), maxEntities)]
		for _, rate := range m.Hot.Top(maxEntities) {
			if home, _ := region.Home(region.ShardOf(rate.ID)); home == n.ID() {
				t.Hot = append(t.Hot, adminjson.HotEntity(rate))
			}
		}
		r.Types = append(r.Types, t)
	}
	r.Suspects = outcomes.Of(n.Component).Suspects()
	return r
}

// tasksOf returns the state of each kind of task on a node.
func tasksOf(n *troupe.Node) (all []adminjson.TaskOverview) {
	for _, s := range observe.Of(n).Tasks.Read() {
		all = append(all, adminjson.TaskOverview{
			Name: s.Name, Parallel: s.Parallel, Running: s.Running, Queued: s.Queued, Failing: s.Failing, Attempts: s.Attempts, GaveUp: s.GaveUp,
			Oldest: adminjson.TaskAttempt(s.Oldest), Failure: adminjson.TaskAttempt(s.Failure), Limited: s.Limited,
		})
	}
	return all
}
