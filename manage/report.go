package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// TypeOverview describes one entity type on one node. Handlers are measured for a minute after each
// request with ?measure=true, and always on a node with metrics or interceptors.
type TypeOverview struct {
	Name    string                 `json:"name"`
	Shards  []Shard                `json:"shards"`
	Queued  int64                  `json:"queued"`            // messages in mailboxes
	Handler []uint64               `json:"handler,omitempty"` // counts for Overview.Buckets
	Commit  []uint64               `json:"commit,omitempty"`
	Hot     []adminjson.HotEntity  `json:"hot,omitempty"`
	Slow    []adminjson.SlowEntity `json:"slow,omitempty"`
	// Failures counts the failed handlers and the failed attempts of durable messages, since the node started.
	Failures uint64 `json:"failures,omitempty"`
}

// A report is one node's part of an Overview. It is sent as JSON, so versions may add fields.
type report struct {
	At          time.Time
	Started     time.Time `json:",omitzero"`
	Drained     bool
	Types       []TypeOverview
	Tasks       []adminjson.TaskOverview
	Limits      []adminjson.LimitOverview
	Waits       []Wait
	EntityWaits []troupe.Wait       // of the entity in the request
	Executing   []workflow.StepInfo // of the run in the request
	Decisions   []adminjson.TimelineEntry
	Inbox       []deliver.Backlog
	Projections []adminjson.Projection
	BusyKeys    map[string][]work.BusyKey  // by limit
	Ended       *int                       // the result of EndHanging
	Activity    *activityReport            `json:",omitempty"`
	Suspects    []outcomes.Suspect         `json:",omitempty"`
	Recent      map[string]outcomes.Recent `json:",omitempty"`

	Unchecked []string `json:",omitempty"` // see jobs.Unchecked

	Retired     []string // the workflows among Types that it has joined only for their stored runs
	RetireError string

	err error // of the request
}

type reportRequest struct {
	Measure      bool
	Entity       []byte         // an ID to list if it is slow, even beyond maxEntities
	Type         string         `cbor:",omitempty"` // of Entity
	Retire       *retirement    `cbor:",omitempty"` // a workflow to join first
	EndHanging   string         `cbor:",omitempty"` // the type of a workflow or a task
	ActivityFrom int64          `cbor:",omitempty"` // a Unix time; the report then has only the activity since
	Recent       []outcomes.Key `cbor:",omitempty"` // the report then has only the latest intervals of this work
	Reply        actor.Reply[[]byte]
}

func (q reportRequest) WithReply(r actor.Reply[[]byte]) reportRequest { q.Reply = r; return q }

const (
	reporterName = "troupe.manage"
	measureFor   = time.Minute
	maxEntities  = 8  // hot or slow, for each type and node
	maxBusyKeys  = 20 // of each limit, for each node
	maxWaits     = 10 // of each kind, for each node
)

var (
	reportProtocol = wire.MustProtocol[reportRequest](wire.Request[reportRequest, []byte]("report", reportRequest{}))
	errNoReporter  = errors.New("it has no management handler")
)

func askReport(ctx context.Context, n *troupe.Node, at troupe.ID, q reportRequest) (r report) {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	data, err := actor.Ask(ctx, troupe.Remote(n, at, reporterName, reportProtocol), q)
	switch {
	case err == nil:
		err = json.Unmarshal(data, &r)
	case errors.Is(err, troupe.ErrNotServed):
		err = errNoReporter
	case errors.Is(err, troupe.ErrPeerRemoved):
		err = errors.New("it was removed from the cluster")
	case ctx.Err() != nil:
		err = fmt.Errorf("timeout after %v", gatherTimeout)
	}
	r.err = err
	return r
}

func serveReports(n *troupe.Node, g *gatherer) error {
	ref, err := actor.Spawn(n.System(), reporterName, func(*actor.Ctx[reportRequest]) (actor.Behavior[reportRequest], error) {
		var scanner slowScanner
		var expiry *time.Timer
		return func(c *actor.Ctx[reportRequest], q reportRequest) error {
			if q.ActivityFrom != 0 {
				return sendReport(c, q, report{Activity: g.activity.report(time.Unix(q.ActivityFrom, 0))})
			}
			if len(q.Recent) > 0 {
				return sendReport(c, q, report{Recent: outcomes.Of(n.Component).Recent(q.Recent)})
			}
			if q.Measure {
				if expiry != nil && expiry.Stop() {
					expiry.Reset(measureFor)
				} else {
					expiry = time.AfterFunc(measureFor, n.System().StartObserving())
				}
			}
			var retireErr error
			if q.Retire != nil {
				retireErr = retiredOf(n).joinHere(*q.Retire)
			}
			r := reportOf(n, scanner.latest(shard.Regions(n)), string(q.Entity))
			r.Started, r.Waits = g.activity.started, append(r.Waits, waitsOf(n, g.crashes.waits())...)
			if retireErr != nil {
				r.RetireError = retireErr.Error()
			}
			_, r.Decisions = g.timeline.read()
			r.Decisions = append(r.Decisions, g.actions.recent()...)
			if q.EndHanging != "" {
				r.Ended = new(work.EndHanging(n, q.EndHanging))
			}
			if q.Type != "" {
				r.EntityWaits = entityWaits(n, q.Type, string(q.Entity))
				r.Executing = managerOf(n, q.Type).Executing(string(q.Entity))
			}
			return sendReport(c, q, r)
		}, nil
	}, actor.Restart(10))
	if err != nil {
		return err
	}
	return troupe.Serve(n, reporterName, ref, reportProtocol)
}

func sendReport(ctx context.Context, q reportRequest, r report) error {
	data, err := json.Marshal(r)
	if err == nil {
		_ = q.Reply.Send(ctx, data) // the asker reports a lost reply
	}
	return err
}

func reportOf(n *troupe.Node, slow map[string][]adminjson.SlowEntity, entity string) report {
	unchecked := jobs.Unchecked(n) // first, so that a check which ends meanwhile has its problems in the report
	r := report{Unchecked: unchecked, Drained: shardhook.Drained(n), Inbox: deliver.Backlogs(n), Tasks: tasksOf(n), Limits: limitsOf(n)}
	r.BusyKeys = map[string][]work.BusyKey{}
	for _, l := range r.Limits {
		r.BusyKeys[l.Name] = work.Busiest(work.EndpointOf(n.Component, l.Name).BusyKeys(), maxBusyKeys)
	}
	counts := map[string]int{}
	for _, w := range waitsOf(n, internals{}.Waits(n)) {
		throttled := w.What == string(observe.WaitLimit) && w.Act == "" // only a pause needs an operator
		if w.What == string(observe.WaitRunning) || throttled {         // not a problem, and Tasks has it
			continue
		}
		if counts[w.What]++; counts[w.What] <= maxWaits {
			r.Waits = append(r.Waits, w)
		} else if counts[w.What] == maxWaits+1 {
			r.Waits = append(r.Waits, Wait{What: w.What, Why: "there are more of this kind", On: []Blocker{}, Act: "read /why on the node"})
		}
	}
	undeclared := undeclaredProjectionsOf(n)
	for _, p := range union(extension.Open((*projection.Projection)(nil)).Latest(n), undeclared.latest(), func(s projection.Status) string { return s.Name }) {
		r.Projections = append(r.Projections, undeclared.describe(p))
	}
	r.At = time.Now()
	for _, region := range shard.Regions(n) {
		name := region.TypeName()
		m := observe.Of(n).Meter(name)
		handler, commit := m.Handler.Read(), m.Commit.Read()
		t := TypeOverview{
			Name: name, Shards: shardsOf(region.Hosted()), Queued: m.Queued.Load(),
			Handler: handler.Counts[:], Commit: commit.Counts[:], Failures: m.Failures.Load() + m.Redeliveries.Load(),
		}
		for i, e := range slow[name] {
			if i < maxEntities || e.ID == entity {
				t.Slow = append(t.Slow, e)
			}
		}
		for _, rate := range m.Hot.Top(maxEntities) {
			if home, _ := region.Home(region.ShardOf(rate.ID)); home == n.ID() {
				t.Hot = append(t.Hot, adminjson.HotEntity(rate))
			}
		}
		r.Types = append(r.Types, t)
	}
	r.Suspects = outcomes.Of(n.Component).Suspects()
	r.Retired = retiredOf(n).list()
	return r
}

// A slowScanner finds slow entities. A scan visits every entity, so it runs in the background and
// for at most 2 % of the time.
type slowScanner struct {
	running chan slowScan
	last    slowScan
}

type slowScan struct {
	byType  map[string][]adminjson.SlowEntity
	expires time.Time
}

// latest returns a new result if one is due and ready soon, and otherwise the previous one.
func (s *slowScanner) latest(regions []shard.Region) map[string][]adminjson.SlowEntity {
	if time.Now().Before(s.last.expires) {
		return s.last.byType
	}
	if s.running == nil {
		done := make(chan slowScan, 1)
		s.running = done
		go func() { done <- scanSlow(regions) }()
	}
	select {
	case s.last = <-s.running:
		s.running = nil
	case <-time.After(50 * time.Millisecond):
	}
	return s.last.byType
}

func scanSlow(regions []shard.Region) slowScan {
	began, byType := time.Now(), map[string][]adminjson.SlowEntity{}
	for _, r := range regions {
		slowest, _ := r.Slow(shardhook.SlowAfter())
		for _, e := range slowest {
			byType[r.TypeName()] = append(byType[r.TypeName()], adminjson.SlowEntity(e))
		}
	}
	return slowScan{byType, began.Add(50 * time.Since(began))}
}
