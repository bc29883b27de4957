package execution

import (
	"context"
	"errors"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/planner"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file is the execution's side of a runentity.Transaction. While that is open, the copy of the history has events
// that are not committed. The function may go on with them, but nothing else may happen: the execution starts no step,
// takes no permit and waits for nothing. If the transaction is undone, the function is replayed without those events.

var errUndone = errors.New("the transaction of the run's calls may have been undone")

// A transaction is an open one, with what the execution needs if it is undone.
type transaction struct {
	*runentity.Transaction
	// first is the report that has begun it, whose results of steps must not be lost. It is zero for the run's start.
	first runentity.Report
}

// loneCall returns the call if a plan is for nothing else, and the run waits for nothing else. Timers, signals and
// other branches would compete with the call, and must keep their order. So must the steps of an interrupted execution.
func loneCall(h *runlog.History, p *planner.Plan) *runlog.Began {
	if len(p.Events) != 1 || len(h.Open)+len(p.Starts)+len(p.Limited)+len(p.Interrupts) > 0 || h.Executions.Unclean {
		return nil
	}
	e, begins := p.Events[0].(*runlog.Began)
	if !begins || e.Kind != runlog.KindCall {
		return nil
	}
	return e
}

// callsDirectly reports whether a report should have its call made in a transaction.
func (x *execution) callsDirectly(p *planner.Plan, next course) bool {
	h := x.f.History
	var call *runlog.Began
	if next == pausing && !x.run.NoSlot && x.attempts.running+x.f.Queued() == 0 {
		call = loneCall(h, p)
	}
	direct := call != nil && x.host.MayCallDirectly(call.Call)
	if x.isNew {
		x.isNew = false
		x.host.StartsWithCall.Store(direct)
	}
	return direct
}

// mayJoin reports whether what the function does next can be stored by the open transaction.
func mayJoin(f *function.Function, p *planner.Plan) bool {
	_, continues := f.Outcome.(*runlog.Continued)
	isPaced := continues && f.Idle()
	return !isPaced && f.Problem == nil && f.Repeat == nil && len(p.Limited)+len(p.Unchecked) == 0
}

func isSmall(events []runlog.StoredEvent) bool { return runlog.Size(events) <= 2*work.MaxDirectBytes }

// openInTransaction begins the execution of a run whose start is not committed yet.
func (r *replica) openInTransaction(o *runentity.Opening) bool {
	n, state := o.Transaction.Await()
	if state != runentity.Open {
		return false
	}
	r.h, r.transaction = new(runlog.History), &transaction{Transaction: o.Transaction}
	return r.update(r.run.Working, n, o.At) == nil
}

// recordInTransaction stores a report in the open transaction, or in a new one. If it reports false without an
// error, no transaction is open any more, and the report must be sent as usual.
func (r *replica) recordInTransaction(ctx context.Context, p runentity.Report) (recorded bool, _ error) {
	var n runentity.Reply
	var state runentity.TransactionState
	p, asked, t := r.identify(p), runlog.Now(), r.transaction
	switch {
	case t != nil && !isSmall(p.Events): // the store might refuse the whole transaction
		return false, r.closeTransaction()
	case t != nil:
		n, state = t.Send(p)
	case !p.Direct || !isSmall(p.Events) || !r.host.IsLocal(r.run.ID) || r.h.Compactor.Due(r.h):
		return false, nil
	default:
		t = &transaction{r.host.BeginTransaction(ctx, r.run.ID, r.local, p), p}
		n, state = t.Await()
	}
	if state == runentity.Doubtful && r.transaction != nil {
		return false, errUndone
	}
	r.transaction = nil
	switch state {
	case runentity.Doubtful:
		return false, nil
	case runentity.Expired:
		return r.recordInTransaction(ctx, p)
	case runentity.Open:
		r.transaction = t
	case runentity.Closed:
	}
	r.due = p.Due
	return true, r.update(ctx, n, asked)
}

// closeTransaction waits for the commit of the open transaction, if there is one.
func (r *replica) closeTransaction() error {
	if r.transaction != nil && !r.transaction.Close() {
		return errUndone
	}
	r.transaction = nil
	return nil
}

// rewind follows errUndone. It replaces the copy by one without the transaction's events, and returns the first report.
// The old copy is only read, because an abandoned branch may still use it.
func (r *replica) rewind() runentity.Report {
	first, h := r.transaction.first, new(runlog.History)
	for _, e := range r.h.Log[:first.Known] {
		h.Apply(runlog.Encode(e))
	}
	r.h, r.transaction = h, nil
	return runentity.Report{Events: slices.Clip(first.Events), Ahead: first.Ahead}
}

// replay follows errUndone. It stores the first report again, now with a request. If the transaction was committed after
// all, the entity takes that report for a repeat.
func (x *execution) replay() error {
	x.endFunction()
	first := x.replica.rewind()
	x.collected, x.isNew = false, false
	if len(first.Events) == 0 {
		return x.begin(nil)
	}
	x.unstored = first.Events[:len(first.Events)-1]
	if err := x.replica.record(x.ctx, first); err != nil {
		return err
	}
	x.unstored = nil
	x.startFunction(x.Code.Load(), false)
	return nil
}

// endTransaction precedes the last report of an execution that gives up. It returns the events that an undone
// transaction has left to be stored, apart from its call.
func (x *execution) endTransaction() []runlog.StoredEvent {
	if x.replica.closeTransaction() == nil {
		return x.unstored
	}
	events := x.replica.rewind().Events
	return events[:max(len(events)-1, 0)]
}
