package workflow

import (
	"context"
	"errors"
	"math"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/transport"
)

// A replica is an execution's copy of its run's history. Its methods call the entity, and return errOver
// once the execution no longer has its claim.
type replica struct {
	m     *manager
	run   work.Run
	local *localReports

	h         *history
	seq       int64
	horizon   horizon
	heads     chan int64 // nil until it watches the entity
	suspended bool       // h ends with a suspension
	due       int64      // of that suspension
}

// open begins the execution of a new run, and reports false if that must be claimed instead.
func (r *replica) open(o *opening) bool {
	n := r.m.openings.await(r.run.Working, r.run.ID, o)
	if !n.Held || len(n.Events) < n.Total {
		return false
	}
	r.h = new(history)
	return r.update(r.run.Working, n, o.at) == nil
}

// claim begins the execution. It goes on with kept, which may be nil, if that is still valid.
func (r *replica) claim(kept *history) error {
	ctx, k := r.run.Working, r.m.kind
	asked := now()
	n, err := insist(ctx, r.m, r.run.ID, func() (news, error) {
		if kept != nil {
			return k.resume(ctx, r.m.client, r.run.ID, resumption{r.run.Claim, kept.executions.suspended})
		}
		return k.claim(ctx, r.m.client, r.run.ID, r.run.Claim)
	})
	r.h = kept
	if err == nil && !n.Held {
		r.suspended = kept != nil // a scan may have found the run just before its suspension
		return errOver
	}
	if kept == nil || n.whole() {
		r.h = new(history)
	}
	if err != nil {
		return err
	}
	return r.update(ctx, n, asked)
}

func insist[R any](ctx context.Context, m *manager, id string, call func() (R, error)) (R, error) {
	defer m.monitor.Stuck(id, nil)
	return work.Insist(ctx, call, func(err error) bool {
		m.monitor.Stuck(id, err)
		return entity.OutcomeOf(err) != entity.Rejected && !errors.Is(err, transport.ErrTooLarge) && !errors.Is(err, persist.ErrUnreadable)
	})
}

// identify adds whose report it is.
func (r *replica) identify(p progress) progress {
	p.Claim, p.Known, p.Generation = r.run.Claim, len(r.h.log), r.h.generation
	if r.h.start != nil {
		p.Turn = r.h.start.Turn
	}
	return p
}

func (r *replica) send(ctx context.Context, p progress) (news, error) {
	p = r.identify(p)
	record := r.m.kind.record
	return insist(ctx, r.m, r.run.ID, func() (news, error) {
		if r.reportsLocally() {
			report := r.local.offer(p)
			n, err := record(ctx, r.m.client, r.run.ID, progress{Claim: p.Claim, Local: report.number})
			if err != nil {
				return n, err
			}
			if n.Local {
				return report.news, nil
			}
		}
		return record(ctx, r.m.client, r.run.ID, p)
	})
}

// reportsLocally reports whether this node has the entity.
func (r *replica) reportsLocally() bool {
	owner, _ := r.m.client.Locate(r.run.ID)
	return owner == r.m.node.ID()
}

// update applies the answer to a call that began at asked, and reads the pages that follow.
func (r *replica) update(ctx context.Context, n news, asked int64) (err error) {
	for ; err == nil; n, err = r.send(ctx, progress{}) {
		for _, e := range n.Events {
			r.h.apply(e)
		}
		complete := len(r.h.log) == n.Total
		if n.Compacted > 0 {
			compact(r.h)
			complete = len(r.h.log) == n.Compacted
		}
		r.seq, r.suspended = n.Seq, n.Suspended && complete
		switch {
		case !n.Held:
			return errOver
		case complete:
			r.horizon.log = max(r.horizon.log, asked)
			return nil
		case n.Compacted > 0:
			return errors.New("the run's node has compacted its history in another way")
		}
	}
	return err
}

// record stores a report in as many commits as it needs.
func (r *replica) record(ctx context.Context, p progress) error {
	for len(page(p.Events)) < len(p.Events) {
		first := page(p.Events)
		p.Events = p.Events[len(first):]
		ahead := max(p.Ahead-len(p.Events), 0)
		known := len(r.h.log)
		if err := r.call(ctx, progress{Events: first, Ahead: ahead}); err != nil {
			return err
		}
		p.Ahead -= ahead
		if len(r.h.log) != known+len(first) { // the plan was made without the others
			p.Events, p.Ahead, p.Suspend = p.Events[:len(p.Events)-p.Ahead], 0, false
		}
	}
	p.Compact, r.due = r.h.compactor.due(r.h), p.Due
	return r.call(ctx, p)
}

func (r *replica) call(ctx context.Context, p progress) error {
	asked := now()
	n, err := r.send(ctx, p)
	if err != nil {
		return err
	}
	return r.update(ctx, n, asked)
}

// refresh reads the events that the copy lacks. With inbox, it first finds out up to when those are all.
func (r *replica) refresh(ctx context.Context, inbox bool) error {
	delivered := r.horizon.inbox
	if inbox {
		delivered = max(delivered, r.m.mail.deliveredUpTo(ctx, r.run.ID))
	}
	err := r.call(ctx, progress{})
	r.horizon.inbox = delivered
	return err
}

// stillHeld reports false if the claim is known to be lost. It does not change the copy.
func (r *replica) stillHeld(ctx context.Context) bool {
	p := progress{Claim: r.run.Claim, Known: len(r.h.log), Generation: r.h.generation}
	n, err := r.m.kind.record(ctx, r.m.client, r.run.ID, p)
	return err != nil || n.Held
}

// abandon tries to store the last events. It does not change the copy.
func (r *replica) abandon(events []storedEvent) {
	for len(events) > 0 {
		first := page(events)
		events = events[len(first):]
		_, err := r.send(r.run.Calling, progress{Events: first})
		if err != nil && r.run.MustPost() {
			_ = r.m.kind.record.SendDurable(r.run.Reporting, r.m.client, r.run.ID, r.identify(progress{Events: first})) // the marker has the run resumed
		}
	}
}

// watch makes heads yield the entity's sequence number when that changes.
func (r *replica) watch(ctx context.Context) {
	if r.heads != nil {
		return
	}
	heads, after := make(chan int64, 1), r.seq
	r.heads = heads
	go func() {
		for head, err := range r.m.client.Heads(ctx, r.run.ID, after) {
			if err != nil {
				head.Seq = math.MaxInt64 // the entity's answer ends the execution if the run is gone
			}
			select {
			case heads <- head.Seq:
			case <-ctx.Done():
				return
			}
		}
	}()
}
