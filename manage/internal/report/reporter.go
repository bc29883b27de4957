package report

import (
	"context"
	"encoding/json"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/shard"
)

// measureFor is how long handlers are timed after a client has asked for it. Timing costs each call a
// reading of the clock, so it is off while no dashboard is open.
const measureFor = time.Minute

// A reporter answers the requests of all members. It is the state of an actor, so it needs no lock.
type reporter struct {
	node     *troupe.Node
	timeline *timeline
	crashes  *crashLog
	actions  *auditLog
	activity *activityReader
	retired  *Retired

	scanner       slowScanner
	stopMeasuring *time.Timer // nil before the first request to measure
}

// serveReports starts the reporter of a node, and makes it known to the other members.
func serveReports(s *Service) error {
	ref, err := actor.Spawn(s.node.System(), reporterName, func(*actor.Ctx[request]) (actor.Behavior[request], error) {
		r := &reporter{node: s.node, timeline: s.timeline, crashes: s.crashes, actions: s.actions, activity: s.activity, retired: s.Retired}
		return r.handle, nil
	}, actor.Restart(10))
	if err != nil {
		return err
	}
	return troupe.Serve(s.node, reporterName, ref, protocol)
}

func (r *reporter) handle(c *actor.Ctx[request], q request) error {
	switch q := q.(type) {
	case reportRequest:
		if q.Measure {
			r.measure()
		}
		return reply(c, q.Reply, r.report())
	case activityRequest:
		return reply(c, q.Reply, r.activity.report(time.Unix(q.From, 0)))
	case recentRequest:
		return reply(c, q.Reply, outcomes.Of(r.node.Component).Recent(q.Keys))
	case entityRequest:
		slow := r.scanner.latest(shard.Regions(r.node))
		return reply(c, q.Reply, entityReportOf(r.node, q.Type, string(q.ID), slow[q.Type]))
	case retireRequest:
		if err := r.retired.joinHere(q.Name, q.Shards); err != nil {
			return reply(c, q.Reply, err.Error())
		}
		return reply(c, q.Reply, "")
	case endHangingRequest:
		return reply(c, q.Reply, work.EndHanging(r.node, q.Type))
	}
	return actor.ErrUnhandled
}

func reply(ctx context.Context, to actor.Reply[[]byte], answer any) error {
	data, err := json.Marshal(answer)
	if err == nil {
		_ = to.Send(ctx, data) // The member that has asked reports a lost reply.
	}
	return err
}

// measure times the node's handlers from now until measureFor has passed.
func (r *reporter) measure() {
	if r.stopMeasuring != nil && r.stopMeasuring.Stop() {
		r.stopMeasuring.Reset(measureFor)
		return
	}
	r.stopMeasuring = time.AfterFunc(measureFor, r.node.System().StartObserving())
}

// report returns the node's state, with the records that the service keeps.
func (r *reporter) report() Report {
	own := reportOf(r.node, r.scanner.latest(shard.Regions(r.node)))
	own.Started, own.Retired = r.activity.started, r.retired.Names()
	own.Waits = append(own.Waits, display.WaitsOf(r.node, r.crashes.waits())...)
	_, own.Decisions = r.timeline.read()
	own.Decisions = append(own.Decisions, r.actions.recent()...)
	return own
}
