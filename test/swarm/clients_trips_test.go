package swarm

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// addTrips plans one trip for each way in which a run can end.
func (p *plan) addTrips() {
	for i, end := range []workflow.Status{workflow.Succeeded, workflow.Failed, workflow.Stalled, workflow.Cancelled, workflow.Terminated} {
		t := &trip{id: fmt.Sprint("trip", i), at: p.moment(), node: p.random.IntN(p.nodes), end: end, stopsAt: p.upTo(2 * time.Second)}
		for range 3 {
			l := leg{kind: "step", takes: p.upTo(300 * time.Millisecond), fails: pick(p.random, 0, 0, 1), finally: p.oneIn(3)}
			if p.on["sql"] {
				l.kind = pick(p.random, "step", "sql", "sql", "sql", "refused sql")
			}
			t.legs = append(t.legs, l)
		}
		for n := range t.gaps {
			t.gaps[n] = p.upTo(pick(p.random, time.Millisecond, 2*signalTimeout))
		}
		p.trips = append(p.trips, t)
	}
}

// runTrip starts a trip, sends its signals, and stops it if that is planned.
func (sim *simulation) runTrip(index int, clients *sync.WaitGroup) {
	t := sim.trips[index]
	request := func(what string, node int, send func(context.Context, *app) error) (accepted bool) {
		err := sim.retry(node, 2*time.Second, false, send)
		sim.eventf(t.id, "%s: %v", what, err)
		if err != nil && !errors.Is(err, workflow.ErrFinished) {
			sim.failf("rejected: the %s of %s: %v", what, t.id, err)
		}
		return err == nil
	}
	time.Sleep(t.at)
	request("start", t.node, func(ctx context.Context, a *app) error { return a.tripRuns.Start(ctx, t.id, RunInput{From: index}) })
	clients.Go(func() {
		time.Sleep(t.stopsAt)
		switch t.end {
		case workflow.Cancelled:
			request("cancellation", t.node, func(ctx context.Context, a *app) error { return a.tripRuns.Cancel(ctx, t.id) })
		case workflow.Terminated:
			request("termination", t.node, func(ctx context.Context, a *app) error { return a.tripRuns.Terminate(ctx, t.id, "planned") })
		default:
		}
	})
	for i, gap := range t.gaps {
		time.Sleep(gap)
		accepted := request("signal", t.node+i, func(ctx context.Context, a *app) error {
			return a.signal.Send(entity.WithKey(ctx, fmt.Sprint(i)), a.tripRuns, t.id, fmt.Sprint(i))
		})
		if !accepted {
			return
		}
		t.accepted = append(t.accepted, time.Now())
	}
}
