package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// These names are stored.
const (
	statusReminder   = "status"  // a marker; see kind.marker
	failingReminder  = "failing" // another
	timerReminder    = "timer"   // wakes a suspended run, or deletes a finished one
	deadlineReminder = "deadline"
	signalReminder   = "signal:" // and a random text; holds a signal that waits for room
)

// A command is one call of a run's entity. The methods are short: an execution runs the function.
type command struct {
	h  *history
	c  entity.Ctx
	m  *manager
	at int64
}

type startRequest struct {
	Input  []byte       `cbor:"1,keyasint"`
	Parent *storedEvent `cbor:"2,keyasint,omitempty"` // an attached event
	Again  bool         `cbor:"3,keyasint,omitempty"` // the parent repeats its step
	Whole  bool         `cbor:"4,keyasint,omitempty"` // and wants all its work done again

	Empties []byte `cbor:"5,keyasint,omitempty"` // of Input, which repeats are compared with
}

var none entity.None

// emit stores an event, by default with the command's time.
func (c command) emit(e event) {
	if head := e.head(); head.At == 0 {
		head.At = c.at
	}
	c.store(encodeEvent(e))
	c.m.count(c.c, e)
}

func (c command) store(e storedEvent) {
	e.detach()
	switch {
	case e.Kind == sweptKind:
		c.c.Emit(sweepEvent(e))
	case e.needsRepeats():
		c.c.Emit(repeatEvent(e))
	case e.extended():
		c.c.Emit(extendedEvent(e))
	default:
		c.c.Emit(e)
	}
}

// rewrite replaces the log.
func (c command) rewrite(log []event) {
	engine.TxOf(c.c).Truncate()
	for _, e := range log {
		c.store(encodeEvent(e))
	}
}

// stored returns the current message if it has come through the inbox, and otherwise nil.
func (c command) stored() *inbox.Delivery { return inbox.Current(c.c) }

// arrival returns when the current message was committed, which for one from the inbox may be long ago.
// It keeps the order of the inbox, whatever the senders' clocks say.
func (c command) arrival() int64 {
	if d := c.stored(); d != nil && d.Due == 0 {
		return min(max(d.Sent, c.h.arrived), c.at)
	}
	return c.at
}

func (c command) mark() {
	c.m.kind.timer.Remind(c.c, statusReminder, deliver.At(c.m.kind.marker(c.h.status)), none)
}

// markFailing updates the run's second marker, if the command has changed what it says.
func (c command) markFailing(was bool) {
	if is := c.h.isFailing(); is && !was {
		c.m.kind.timer.Remind(c.c, failingReminder, deliver.At(c.m.kind.marker(Failing)), none)
	} else if was && !is {
		c.c.CancelReminder(failingReminder)
	}
}

// A startResult is empty, unless a Detach has found its run.
type startResult struct {
	Existed bool `cbor:"existed,omitempty"`
}

func (c command) startAndReport(r startRequest) (startResult, error) {
	existed := c.h.status != "" && c.stored() != nil && r.Parent == nil
	_, err := c.start(r)
	return startResult{existed}, err
}

func (c command) start(r startRequest) (entity.None, error) {
	c.m.openings.abort(c.c.ID())
	if r.Parent != nil {
		return none, relatives(c).startFor(r.childStart())
	}
	if c.h.status == "" {
		err := c.create(payload{r.Input, r.Empties})
		if err == nil {
			c.open()
		}
		return none, err
	}
	err := c.payloads().checkInput(c.h.start, r.Input)
	if err == nil && c.h.family.owned() && !c.h.status.Finished() && !abandoned(c.h) {
		c.emit(new(kept))
	}
	return none, err
}

func (c command) payloads() payloads { return payloads{c.m.declared.Load()} }

func (c command) create(input payload) error {
	e, err := c.newStart(input)
	if err == nil {
		c.emit(e)
	}
	return err
}

// newStart returns the event for a run that starts now, and sets its deadline.
func (c command) newStart(input payload) (*started, error) {
	def := c.m.declared.Load()
	if def.recurrence != nil && c.c.ID() == scheduleID {
		return nil, errReservedID
	}
	e := &started{payload: input, Version: def.version, KeyScope: uint64(c.c.Seq()), Deadline: c.setDeadline(), Caller: extension.CallerOf(c.c)}
	execute := intercept.Message{Type: TypePrefix + def.name, ID: c.c.ID(), Name: "execute", Durable: true}
	return e, c.m.chain.Send(c.c, execute, func(md observe.Metadata) error { e.Metadata = string(md); return nil })
}

// open is schedule for a run that the command has created. An execution gets its history from the commit,
// except after a start from the inbox, where a cancellation or a signal may follow at once.
func (c command) open() {
	m, id, claim := c.m, c.c.ID(), c.m.runner.NewClaim()
	if c.stored() != nil {
		c.schedule()
		return
	}
	o := m.openings.add(id, c.at)
	if !m.runner.Try(id, claim, func(run work.Run) { m.executeFrom(run, o) }) {
		m.openings.abort(id)
		c.schedule()
		return
	}
	c.mark()
	c.grant(claim)
	n := news{Held: true, Seq: c.c.Seq(), Total: len(c.h.log), Events: c.h.events(0)}
	c.c.AfterCommit(func(context.Context) { o.complete(n) })
}

// setDeadline returns the deadline of a run that starts now, or 0.
func (c command) setDeadline() int64 {
	d := c.m.declared.Load().deadline
	if d == 0 || d == entity.Forever {
		return 0
	}
	due := time.UnixMicro(c.at).Add(d)
	c.m.kind.deadline.Remind(c.c, deadlineReminder, deliver.At(due), none)
	return due.UnixMicro()
}

// schedule has a running run executed. If a slot is free, the same commit stores the claim.
func (c command) schedule() {
	c.mark()
	if c.m.refuses(c.c.ID(), c.h) {
		return
	}
	if claim := c.m.runner.Add(c.c.ID()); claim != (work.Claim{}) {
		c.grant(claim)
	}
}

// grant stores the claim of an execution on this node.
func (c command) grant(claim work.Claim) {
	c.emit(&claimed{Claim: claim, WriteAhead: c.h.executions.writeAhead})
}

// wake resumes a suspended or parked run. An execution learns of the change by itself.
func (c command) wake() {
	if c.h.status == Waiting {
		c.resume()
	}
	x := &c.h.executions
	urgent := x.parked != nil || c.h.cancel != nil // so it does not wait for a slot
	if urgent && c.h.status == Running && !c.m.runner.Alive(x.holder()) {
		c.m.runner.Hurry(c.c.ID())
	}
}

func (c command) resume() {
	c.emit(new(woken))
	c.c.CancelReminder(timerReminder)
	c.schedule()
}

func (c command) checkOpen() error {
	if c.h.status == "" {
		return ErrNotFound
	} else if c.h.status.Finished() {
		return ErrFinished
	}
	return nil
}

func (c command) wakeUp(entity.None) (entity.None, error) {
	c.wake()
	return none, c.checkOpen()
}

func (c command) cancel(entity.None) (entity.None, error) {
	if err := c.checkOpen(); err != nil {
		return none, err
	}
	c.cancelWith(&cancelled{header: header{At: c.arrival()}})
	return none, nil
}

func (c command) cancelWith(e *cancelled) {
	if c.h.cancel != nil {
		return
	}
	c.emit(e)
	if c.h.status == Stalled {
		c.resume()
	}
	c.wake()
}

// expire cancels a run whose deadline has passed.
func (c command) expire() {
	if c.checkOpen() == nil && c.h.start.Deadline != 0 && c.h.start.Deadline <= c.at {
		c.cancelWith(&cancelled{header: header{At: c.h.start.Deadline}, Error: wire.AppendError(nil, errDeadline)})
	}
}

func (c command) deadline(entity.None) (entity.None, error) {
	if c.h.start != nil {
		c.at = max(c.at, c.h.start.Deadline) // in case this node's clock is behind
	}
	c.expire()
	return none, nil
}

func (c command) retry(entity.None) (entity.None, error) {
	if c.h.status == "" {
		return none, ErrNotFound
	} else if c.h.status != Stalled {
		return none, ErrNotStalled
	}
	c.resume()
	return none, nil
}

func (c command) timer(entity.None) (entity.None, error) {
	if c.h.status.Finished() {
		c.erase()
	}
	c.wake()
	return none, nil
}

func (c command) erase() {
	streams(c).sendAll(stream.Control{Delete: true})
	c.c.Delete()
}

// finish stores the end of the run.
func (c command) finish(e *finished) error {
	engine.TxOf(c.c).AllowLarge() // each parent gets the result
	c.emit(e)
	c.mark()
	c.m.kind.timer.Remind(c.c, timerReminder, deliver.After(c.m.declared.Load().retention), none)
	if c.h.start.Deadline != 0 {
		c.c.CancelReminder(deadlineReminder)
	}
	streams(c).sendAll(stream.Control{End: true})
	c.m.slowed.forget(c.c.ID())
	return relatives(c).tellAll(e)
}

func (c command) terminate(reason string) (entity.None, error) {
	if err := c.checkOpen(); err != nil {
		return none, err
	}
	return none, c.end(reason)
}

// end terminates a run that has not finished.
func (c command) end(reason string) error {
	cause := error(ErrTerminated)
	if reason != "" {
		cause = fmt.Errorf("%w: %s", ErrTerminated, reason)
	}
	err := c.finish(&finished{Status: Terminated, Error: wire.AppendError(nil, cause)})
	for _, s := range sortedSteps(c.h) {
		if s.Kind == KindChild && !s.done() {
			err = errors.Join(err, relatives(c).stopChild(s, stopRequest{Terminate: true, Reason: reason}))
		}
	}
	c.evict()
	return err
}

// evict drops what this node has kept of the run in memory.
func (c command) evict() {
	id := c.c.ID()
	c.m.runner.Permits.Drop(id)
	c.m.outdated.forget(id)
	c.m.suspects.forget(id)
	c.m.monitor.ForgetCaller(c.m.caller(id))
	c.c.AfterCommit(func(context.Context) { c.m.cache.evict(id) })
}

func (c command) delete(entity.None) (_ entity.None, err error) {
	if c.h.status == "" {
		return none, ErrNotFound
	}
	if !c.h.status.Finished() {
		err = c.end("it was deleted")
	}
	// The time of its start identifies a run in its steps' keys, so the next one needs a later time.
	time.Sleep(min(time.Until(time.UnixMicro(c.h.start.At+1)), time.Second))
	c.erase()
	return none, err
}

func (c command) restart(r restartRequest) (entity.None, error) {
	return c.restartWithKeys(keyedRestart{Restart: r})
}

func (c command) restartWithKeys(r keyedRestart) (entity.None, error) {
	p, err := planRestart(c.h, r.Restart)
	p.keys = r.Keys
	if err == nil {
		_, _, err = c.m.checkChildren(c.c, c.c.ID(), p)
	}
	if err != nil {
		return none, err
	}
	return none, renewal(c).restart(p, *c.h.start)
}

// restore appends a page of another run's events, and with an empty one executes the result.
func (c command) restore(events []storedEvent) (entity.None, error) {
	for _, e := range events {
		c.store(e)
	}
	if len(events) == 0 {
		c.emit(new(released))
		c.resume()
	}
	return none, nil
}

// describe adds what only this node knows: the steps that it is running, and the latest progress.
func (c command) describe(entity.None) (Run, error) {
	r, err := c.m.summarize(c.h)
	if err != nil || r.Status.Finished() {
		return r, err
	}
	for _, a := range c.m.monitor.Running(c.m.caller(c.c.ID())) {
		if s := c.h.steps[a.Task]; s == nil {
			r.Pending = append(r.Pending, StepInfo{Name: a.Task, Kind: KindStep, Began: a.Since.UTC()})
		}
	}
	for _, w := range c.m.runner.Permits.Waiting(c.c.ID()) {
		if len(r.Pending) < maxPending {
			r.Pending = withLimited(r.Pending, w.Name, w.Limit, w.Since)
		}
	}
	slices.SortFunc(r.Pending, StepInfo.compare)
	if latest, ok := c.m.progress.Load(c.h.executions.holder()); ok {
		r.Progress = latest.([]byte)
	}
	return r, nil
}
