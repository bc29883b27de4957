package runentity

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file makes a run's consecutive calls in one transaction of its entity. One commit then stores the callees'
// changes, their steps, and whatever the function does next. If that commit fails, nothing is stored, so the calls need
// no key. The log gets the same events as with requests.
//
// The function stays with its execution, which sends its reports to the open transaction. Until that has ended, the
// replies have events that are not committed.

const (
	startMethod  = "start"
	answerMethod = "answered"
	directMethod = "record-calls"

	// maxDirectCalls bounds the entities that one transaction keeps locked.
	maxDirectCalls = 32
)

// A Transaction connects an execution with a method of its entity on the same node.
type Transaction struct {
	reports chan Report
	replies chan Reply    // of capacity 1; each follows a call, and is not committed
	stopped chan struct{} // closed when the execution sends no more reports
	ended   chan struct{} // closed when the commit has succeeded, or may have failed
	stop    func()

	// The execution reads these after ended.
	committed bool
	last      *Reply // to the report that has ended the transaction, if one has
}

func newTransaction() *Transaction {
	t := &Transaction{reports: make(chan Report), replies: make(chan Reply, 1), stopped: make(chan struct{}), ended: make(chan struct{})}
	t.stop = sync.OnceFunc(func() { close(t.stopped) })
	return t
}

func (t *Transaction) end(committed bool) {
	t.committed = committed
	close(t.ended)
}

// BeginTransaction sends an execution's report, which ends with a call. Its reply comes from [Transaction.Await].
func (host *Host) BeginTransaction(ctx context.Context, id string, local *LocalReports, p Report) *Transaction {
	t := newTransaction()
	number := local.offer(p, t).Number
	go func() { // it ends with the call, for which the execution waits
		n, err := host.Type.recordCalls(ctx, host.Entities, id, Report{Claim: p.Claim, Local: number})
		t.end(err == nil && n.Local)
	}()
	return t
}

// A TransactionState is what an execution knows of its transaction.
type TransactionState uint8

// The states.
const (
	Open     TransactionState = iota // the reply is not committed yet
	Closed                           // it is committed, with the report
	Expired                          // it was committed without the report, which has no reply
	Doubtful                         // it may have been undone
)

// Send adds a report to the transaction.
func (t *Transaction) Send(p Report) (Reply, TransactionState) {
	select {
	case t.reports <- p:
	case <-t.ended:
	}
	return t.Await()
}

// Await returns the reply to the last report.
func (t *Transaction) Await() (Reply, TransactionState) {
	select {
	case n := <-t.replies:
		return n, Open
	case <-t.ended:
	}
	t.stop()
	switch {
	case !t.committed:
		return Reply{}, Doubtful
	case len(t.replies) > 0: // the next report finds that the transaction has expired
		return <-t.replies, Open
	case t.last == nil:
		return Reply{}, Expired
	}
	return *t.last, Closed
}

// Close has the transaction committed as it is.
func (t *Transaction) Close() (committed bool) {
	t.stop()
	<-t.ended
	return t.committed
}

// CallsDirectly tells package entity which methods to try in a transaction first.
func (*State) CallsDirectly(all work.Components, typ, method string) bool {
	if method != startMethod {
		return method == directMethod
	}
	host := HostOf(all, strings.TrimPrefix(typ, runlog.TypePrefix))
	return host != nil && host.StartsWithCall.Load() && host.Runner.Free() > 0
}

// MayMeetDirectCalls is false for a run's start, which precedes its calls, and for an answer, because a run that
// waits for one makes no direct call.
func (*State) MayMeetDirectCalls(method string) bool {
	return method != startMethod && method != answerMethod
}

// MayCallDirectly reports whether a call is worth a transaction.
func (host *Host) MayCallDirectly(call runlog.Call) bool {
	isSmall := len(call.Arg) <= work.MaxDirectBytes
	return isSmall && host.standings.qualifies(call.Type, call.Method) && entityhook.TakesDirectCalls(host.Node, call.Type, call.ID)
}

// startInTransaction gives a new run's history to its execution before the commit, so that its first calls share that.
func startInTransaction(c command, input runlog.Payload) error {
	var o *Opening
	var history Reply
	all, id, t := &c.host.Openings, c.ctx.ID(), newTransaction()
	err := c.create(input, func() { o, history = c.beginExecution(t) })
	if o == nil {
		return err
	}
	c.ctx.AfterCommit(func(context.Context) {
		all.byID.CompareAndDelete(id, o)
		o.complete(Reply{Held: true})
	})
	go func() { t.end(all.Await(context.Background(), id, o).Held) }() // it ends within openWithin
	t.replies <- history
	return serve(c, t, nil)
}

// serve records an execution's reports until one has no call that can be made directly. first is nil for a run that
// has just started. If the function is slow, the calls so far are committed without it.
func serve(c command, t *Transaction, first *Report) error {
	window := time.NewTimer(work.DirectWindow)
	defer window.Stop()
	for calls, until := 0, time.Now().Add(work.DirectWindow); ; calls++ {
		var p Report
		if first != nil {
			p, first = *first, nil
		} else {
			select {
			case p = <-t.reports:
			case <-t.stopped:
				return nil
			case <-window.C:
				return nil
			}
		}
		c.at = max(c.at, runlog.Now())
		n, goesOn, err := recordInTransaction(c, p, calls == 0 || calls < maxDirectCalls && time.Now().Before(until))
		if err != nil {
			return err
		}
		for i := range n.Events {
			n.Events[i].Detach()
		}
		if !goesOn {
			t.last = &n
			return nil
		}
		t.replies <- n
	}
}

// recordInTransaction is onRecord, apart from the call with which a report may end. It reports whether that was answered.
func recordInTransaction(c command, p Report, hasRoom bool) (n Reply, answered bool, err error) {
	c.expire()
	isCurrent := p.Generation == c.h.Generation && p.Known <= len(c.h.Log) && p.knows(c.h.Log[p.Known:])
	if !p.Direct || !isCurrent || !entityhook.InTransaction(c.ctx) {
		n, err = onRecord(c, p)
		return n, false, err
	}
	last := len(p.Events) - 1
	call := runlog.Decode(p.Events[last]).(*runlog.Began)
	p.Events, p.Ahead = p.Events[:last], 0
	if n, err = onRecord(c, p); err != nil || !n.Held || !hasRoom || !c.h.Accepts(call) {
		return n, false, err
	}
	outcome, err := callDirectly(c, call)
	if err == nil && (outcome == work.Declined || outcome == work.Undone) {
		err = recordEvent(c, call)
	}
	n = replyTo(c, p.Claim, p.Known)
	isWhole := p.Known+len(n.Events) == n.Total
	return n, outcome == work.Answered && isWhole, err
}

// callDirectly tries a call, and stores its step if it is answered.
func callDirectly(c command, e *runlog.Began) (work.DirectOutcome, error) {
	host, call := c.host, e.Call
	c.actAs(c.h.Start.Caller)
	defer c.sendAsRun(true)()
	nonce := runlog.CallNonce(host.Node.Name(), host.Type.TypeName, c.ctx.ID(), c.h, e.Step)
	r, err := entityhook.CallDirectly(c.ctx, work.EncodedCall{Type: call.Type, Method: call.Method, Arg: call.Arg, Nonce: nonce}, call.ID)
	if r.Outcome == work.Answered && resemblesDeadLetter(runlog.ErrorOf(r.Error)) {
		r.Outcome, r.Fitness = work.Undone, work.Unfit
	}
	if err != nil || r.Outcome == work.Answered || r.Outcome == work.Undone {
		host.standings.note(call.Type, call.Method, r.Fitness, r.Outcome != work.Answered)
	}
	if r.Outcome != work.Answered {
		return r.Outcome, err
	}
	e.At, e.Call.Arg = c.at, nil
	c.emit(e)
	c.at = max(c.at, runlog.Now())
	c.expire() // the function must learn of a deadline that has passed during the call together with its result
	c.emit(&runlog.Ended{StepInfo: runlog.StepInfo{Step: e.Step}, Result: r.Data, Error: r.Error})
	return work.Answered, nil
}

// resemblesDeadLetter reports whether onAnswer would take a method's rejection for the fate of its request.
func resemblesDeadLetter(err error) bool {
	return err != nil && (errors.Is(err, inbox.ErrWithdrawn) || givenUpByAccident(runlog.KindCall, err))
}
