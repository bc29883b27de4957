package report

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/exporters"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/listing"
)

// A Service has the records of one node, and reads those of the other members. It is safe for concurrent use.
type Service struct {
	Retired *Retired

	start    sync.Once
	node     *troupe.Node
	timeline *timeline
	crashes  *crashLog
	actions  *auditLog
	failures *failureCount
	activity *activityReader
	gatherer *gatherer
}

type serviceKey struct{}

// Of returns the service of a node. The first call starts to record, and to answer other members.
func Of(n *troupe.Node) *Service {
	s := n.Component(serviceKey{}, func() any { return newService(n) }).(*Service)
	s.start.Do(s.run) // It needs other components, so it cannot be a part of making this one.
	return s
}

func newService(n *troupe.Node) *Service {
	s := &Service{
		Retired: &Retired{node: n}, node: n, timeline: new(timeline), crashes: new(crashLog),
		actions:  &auditLog{node: n, changed: make(chan struct{}, 1)},
		activity: &activityReader{node: n, started: time.Now()},
	}
	s.failures = &failureCount{node: n, actions: s.actions, tallies: map[string]*tally{}, older: map[listing.Entry]listing.Failure{}}
	s.gatherer = &gatherer{node: n, timeline: s.timeline, actions: s.actions, activity: s.activity, lock: make(chan struct{}, 1)}
	return s
}

// run subscribes the parts to the node, and starts their goroutines. All of them end with the node.
func (s *Service) run() {
	n := s.node
	exporters.LostMembers(n).Store(new(s.timeline.lostMembers))
	s.actions.start()
	outcomes.Of(n.Component).Start(n.Done())
	n.Events(s.activity.keepIfLeaving)
	n.Events(func(e troupe.Event) { s.timeline.record(n.View(), e) })
	n.Events(s.crashes.record)
	UndeclaredProjectionsOf(n) // This starts the search, so that the first client need not wait for it.
	go s.crashes.recall(n)
	go s.timeline.watchIncidents(n)
	if err := serveReports(s); err != nil {
		n.Log().Warn("this node cannot report to dashboards", "error", err)
	}
}

// Overview returns a recent overview, whose lists other clients share. measure makes all members time
// their handlers for a minute. It returns an error only if ctx ends first.
func (s *Service) Overview(ctx context.Context, measure bool) (Gathered, error) {
	return s.gatherer.latest(ctx, measure)
}

// Activity gathers the work of the last hour from all members.
func (s *Service) Activity(ctx context.Context) Activity { return s.activity.gather(ctx) }

// Losses returns the members that are lost and not replaced, and a wait if members crash repeatedly.
func (s *Service) Losses() []troupe.Wait {
	return append(s.timeline.lostMembers(), s.crashes.waits()...)
}

// Failures returns a recent count of the runs that have failed in the last day.
func (s *Service) Failures(ctx context.Context) (*console.Failures, error) {
	return s.failures.result.get(ctx, s.node, s.failures.count)
}

// RecordAction adds an operator's change to the audit log. client is the address that the request came from.
func (s *Service) RecordAction(text, client string) { s.actions.add(text, client) }

// Actions reads the stored actions of all nodes, oldest first.
func (s *Service) Actions(ctx context.Context) ([]Action, error) {
	return s.actions.load(ctx, &jobs.Checkpoint{Key: actionsKey})
}
