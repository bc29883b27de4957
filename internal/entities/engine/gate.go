package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The limits of an entity's next write. Beyond them its handler waits.
const (
	maxHeldCommands = 1024
	maxHeldBytes    = 4 << 20
)

const maxLinger = 5 * time.Millisecond

// A gate holds an entity's output until its changes are durable. One write is in flight at a time,
// and later commands are merged into the next. A plain command needs no goroutine of its own.
type gate struct {
	stream

	mu      sync.Mutex
	flying  *round // nil when idle
	failure *error // final: the state in memory may differ from the stored one; a pointer keeps an Entity small
}

// A round is one write and the output that waits for it.
type round struct {
	commit
	next    *round // collects the commands that arrive while this one is in flight; the gate's mutex guards it
	outputs []output
	ended   sync.WaitGroup
	linger  *time.Timer // set while the round is in flight but not started; the gate's mutex guards it
}

// An output is what the rest of the system sees of one command.
type output struct {
	message    Message // nil for a participant's call
	identified bool    // a second delivery would be recognized
	transient  bool
	readOnly   bool // nothing changed, and there is no idempotency key
	lingers    bool // its write waits for the next command, and it is not that command
	effects    []func(context.Context)
	ctx        context.Context   // for the effects
	committed  func(error)       // of the interceptors; may be nil
	delivery   *inbox.Delivery   // may be nil
	permit     *admission.Permit // may be nil
	replier    replier           // nil without a message
	data       []byte
	err        error
}

func (r *round) merge(w driver.Write, o output) {
	r.bytes += WriteSize(&w) + len(o.data)
	if old := r.write.Snapshot; old != nil && w.Snapshot != nil {
		r.bytes -= len(old.Data)
	}
	if len(r.outputs) == 0 { // most rounds have one command, which need not be copied
		r.write.Events, r.write.Results, r.write.Mail = w.Events, w.Results, w.Mail
		w.Events, w.Results, w.Mail = nil, nil, driver.Mail{}
	}
	MergeWrite(&r.write, w)
	r.outputs = append(r.outputs, o)
}

// hold postpones the acknowledgement of the actor's current message, and submits its command. failure is that of a
// commit for which the command has waited, or nil.
func (g *gate) hold(h Handler, w driver.Write, o output, failure error) (err error) {
	o.message, err = h.Defer()
	if err != nil {
		g.abort(err)
		return err
	}
	if o.readOnly && o.message.IsAsk() {
		w.Results = nil // it is redelivered only if its caller has seen no reply
	}
	values := g.actor.Values()
	observe.Reject(values, o.err)
	if !w.Empty() {
		o.committed = observe.Commit(values)
	}
	if len(o.effects) > 0 {
		o.ctx = g.actor.MessageContext()
	}
	if failure != nil {
		g.drop(o, failure, true)
		g.abort(failure)
	} else {
		g.submit(w, o)
	}
	return nil
}

// submit queues a command's changes, which may be none, and its output.
func (g *gate) submit(w driver.Write, o output) {
	g.mu.Lock()
	switch {
	case g.failure != nil:
		g.mu.Unlock()
		g.drop(o, errWithdrawn, false)
		return
	case g.flying == nil && w.Empty() && len(o.effects) == 0:
		g.mu.Unlock()
		g.release(o)
		return
	case g.flying != nil && g.flying.linger != nil:
		r := g.flying
		r.merge(w, o)
		g.mu.Unlock()
		if !o.lingers {
			g.endLinger(r)
		}
		return
	}
	r, ahead := g.next(), g.flying
	if r == nil {
		r = new(round)
		r.write.After = w.After
		r.ended.Add(1)
	}
	r.merge(w, o)
	full := len(r.outputs) >= maxHeldCommands || r.bytes >= maxHeldBytes
	if ahead == nil {
		g.flying = r
	} else {
		ahead.next = r
	}
	g.mu.Unlock()
	if ahead == nil {
		g.actor.BeginBackground()
		g.startOrLinger(r, o.lingers)
	} else if full {
		ahead.ended.Wait()
	}
}

// next returns the round behind the one in flight, or nil. The caller holds the mutex.
func (g *gate) next() *round {
	if g.flying == nil {
		return nil
	}
	return g.flying.next
}

func (g *gate) startOrLinger(r *round, lingers bool) {
	if !lingers {
		g.start(r)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r.linger = time.AfterFunc(maxLinger, func() { g.endLinger(r) })
}

// endLinger starts a round, unless that has been done.
func (g *gate) endLinger(r *round) {
	g.mu.Lock()
	timer := r.linger
	r.linger = nil
	g.mu.Unlock()
	if timer != nil {
		timer.Stop()
		g.start(r)
	}
}

// start commits the round in flight. The gate is a background task of its actor until it is idle.
func (g *gate) start(r *round) {
	switch {
	case r.write.Empty():
		go func() {
			stack.Grow()
			g.finish(nil)
		}()
	case g.needsSteps(&r.write):
		go func() { g.finish(g.commit(g.actor, &r.commit)) }()
	default:
		r.waiter = g
		g.send(&r.commit)
	}
}

func (g *gate) stopped(blocked bool) bool {
	return g.actor.Err() != nil || blocked && g.actor.Draining()
}

// ended runs on the writer, and keeps all but a single reply off it.
func (g *gate) ended(err error) {
	if r := g.flying; err == nil && len(r.outputs) == 1 && len(r.outputs[0].effects) == 0 {
		g.finish(g.conclude(g.actor, &r.commit, nil))
	} else {
		go func() {
			stack.Grow()
			g.finish(g.conclude(g.actor, &r.commit, err))
		}()
	}
}

// finish releases or discards the round in flight, and starts the next.
func (g *gate) finish(err error) {
	if err != nil {
		g.discard(err)
		g.actor.EndBackground(err)
		return
	}
	r := g.flying
	for _, o := range r.outputs {
		g.release(o)
	}
	gather(len(r.outputs))
	g.mu.Lock()
	r.ended.Done()
	g.flying, r.next = r.next, nil // a finished round must not keep its successors alive
	r = g.flying
	g.mu.Unlock()
	if r != nil {
		g.start(r)
	} else {
		g.actor.EndBackground(nil)
	}
}

// gather yields briefly, so that the callers just answered can join the next write. Without it they
// split into small groups that take turns. A lone caller is not delayed.
func gather(answered int) {
	const atMost = 200 * time.Microsecond // a turn is long on a busy node
	for turns, began := 8*(answered-1), time.Now(); turns > 0 && time.Since(began) < atMost; turns-- {
		runtime.Gosched()
	}
}

func (g *gate) release(o output) {
	g.report(o, nil)
	for _, effect := range o.effects {
		g.guard(func() { effect(o.ctx) })
	}
	if o.message != nil {
		g.guard(func() { o.replier.Reply(o.data, o.err) })
		o.permit.Replied()
		o.message.Handled()
	}
}

// notApplied reports whether a commit that ended with err has certainly failed.
func notApplied(err error) bool { return driver.Refused(err) || errors.Is(err, errWithdrawn) }

// report tells the interceptors and the inbox the outcome of a commit.
func (g *gate) report(o output, err error) {
	if o.delivery != nil && err != nil && notApplied(err) {
		o.delivery.NotApplied()
	}
	if o.committed != nil {
		g.guard(func() { o.committed(err) })
	}
}

// guard keeps a panic in one callback from losing the output of other committed commands.
func (g *gate) guard(f func()) {
	defer func() {
		if p := recover(); p != nil {
			g.log.Error("after-commit callback panicked", slog.String("entity", g.entity), slog.Any("error", p))
		}
	}()
	f()
}

// discard drops the held output after a failed commit.
func (g *gate) discard(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if IsInvalidWrite(err) {
		g.unmerged.add(g.entity)
	}
	for i, o := range g.flying.outputs {
		if IsInvalidWrite(err) && len(g.flying.outputs) > 1 { // each runs again, with a write of its own
			g.drop(o, errWithdrawn, false)
			continue
		}
		g.drop(o, err, i == 0)
	}
	g.flying.ended.Done()
	if next := g.next(); next != nil {
		for _, o := range next.outputs {
			g.drop(o, errWithdrawn, false)
		}
		next.ended.Done()
	}
	g.flying, g.failure = nil, &err
}

// drop gives a command whose commit has failed to the next incarnation, unless it might then be applied twice or fail forever.
func (g *gate) drop(o output, err error, first bool) {
	g.report(o, err)
	if o.message == nil {
		return
	}
	mayRepeat := !notApplied(err) && !o.identified
	secondWriter := first && errors.Is(err, store.ErrConflict) && o.message.IsAsk() // a fault that the application should see
	final := mayRepeat || secondWriter || errors.Is(err, store.ErrBadArgument)
	switch {
	case final && !errors.Is(err, store.ErrRewound):
		if IsInvalidWrite(err) && o.message.IsAsk() {
			// Nothing is stored, and a repeat would be refused too, so the refusal is the entity's answer.
			g.guard(func() { o.replier.Reply(nil, err) })
		}
		o.message.Fail(err)
	case o.transient:
		o.message.Handled()
	default:
		o.message.Requeue()
	}
}

// failed returns the gate's failure, or nil. The caller holds its mutex.
func (g *gate) failed() error {
	if g.failure == nil {
		return nil
	}
	return *g.failure
}

// sync waits until no output is held.
func (g *gate) sync() error {
	for {
		g.mu.Lock()
		r, err := g.flying, g.failed()
		g.mu.Unlock()
		if r == nil {
			return err
		}
		r.ended.Wait()
	}
}

// idle reports whether no write is in flight.
func (g *gate) idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.flying == nil
}

// usable returns an error if the state in memory must not be used.
func (g *gate) usable() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return cmp.Or(g.failed(), g.outdated())
}

// abort lets earlier commands finish and then fails the actor, unless err is nil.
func (g *gate) abort(err error) {
	if err == nil {
		return
	}
	if earlier := g.sync(); earlier == nil {
		g.mu.Lock()
		g.failure = new(err)
		g.mu.Unlock()
		g.actor.BeginBackground()
		g.actor.EndBackground(err)
	}
}

// heldResult returns the result under key if it may not be stored yet.
func (g *gate) heldResult(key string) (held driver.Result) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for r := g.flying; r != nil && held.Key == ""; r = r.next {
		held = resultIn(&r.write, key)
	}
	return held
}

// cancelling reports whether an uncommitted command has cancelled or replaced a reminder.
func (g *gate) cancelling(reminder string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.flying != nil && g.flying.write.Mail.Cancelled(reminder) ||
		g.next() != nil && g.next().write.Mail.Cancelled(reminder)
}
