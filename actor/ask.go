package actor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/scheduler"
)

// Request is a message that is answered with an R.
type Request[M, R any] interface{ WithReply(Reply[R]) M }

// Ask sends q and waits for the reply, or until ctx ends. R and M are inferred from q. Give ctx a
// deadline, or use [AskWithin]: a request that is accepted but never answered ends no other way.
//
// An error passed to [Reply.Fail] is returned as it is. Other failures are an [*AskError], whose
// Fate says whether the request may have been handled. If ctx has already ended, q is not sent. An
// entity or singleton skips a request whose ctx is known to have ended before its turn.
//
// Ask blocks, so a handler should call it through [Ctx.Go]. A handler that asks its own actor with
// its own context gets [ErrSelfAsk].
func Ask[M, R any, Q Request[M, R]](ctx context.Context, to Ref[M], q Q) (R, error) {
	return request(ctx, to, q, 0)
}

// AskWithin is [Ask] with a timeout, after which its error wraps context.DeadlineExceeded. It is
// much cheaper than context.WithTimeout, because it creates no context and no timer for each ask.
// An earlier deadline or a cancellation of ctx still applies. With a timeout that is not positive,
// q is not sent.
func AskWithin[M, R any, Q Request[M, R]](ctx context.Context, to Ref[M], q Q, timeout time.Duration) (R, error) {
	if timeout == 0 {
		timeout = -1
	}
	return request(ctx, to, q, timeout)
}

// request implements both. A zero timeout is none.
func request[M, R any, Q Request[M, R]](ctx context.Context, to Ref[M], q Q, timeout time.Duration) (R, error) {
	p := promiseFor[M, R](to.door)
	ask := p.begin(ctx, timeout)
	asker, err := askerOf(ctx, to)
	ended := ctx.Err()
	if timeout < 0 {
		ended = context.DeadlineExceeded
	}
	if ended != nil {
		err = ended
	}
	p.setAsker(asker)
	if asker != nil {
		asker.Asks.Add(1)
		defer asker.Asks.Add(askstate.AskEnded - 1)
	}
	if err == nil {
		err = to.Tell(ctx, q.WithReply(Reply[R]{p, ask}))
	}
	if err != nil {
		p.Drop(ask, withFate(err, NotHandled))
	}
	v, answered, err := p.wait(ctx, ask)
	if err == nil {
		p.recycle()
		return v, nil
	}
	if asker != nil {
		holdAsker(ctx)
	}
	recipient := askstate.Recipient{Door: to.door, Key: to.key}
	if !answered {
		recipient.Request = nameOfRequest(q)
	}
	return v, p.failure(ask, recipient, ended == nil)
}

func nameOfRequest(q any) string {
	if named, ok := q.(interface{ MessageName() string }); ok {
		return named.MessageName()
	}
	return fmt.Sprintf("%T", q)
}

// failure returns the error of an ask that has ended with one, and ends the use of the promise.
func (p *promise[R]) failure(ask uint64, to askstate.Recipient, wasSent bool) error {
	defer p.recycle()
	p.memo = nil // the sender may still have the message
	err := p.err
	if p.requeued.Load() == ask {
		err = afterRequeue(err)
	}
	if p.answered {
		return err
	}
	failed := &AskError{To: to.String(), Request: to.Request, Fate: FateOf(err), Err: err}
	if wasSent {
		explain(failed, to.Door, to.Key, askstate.Tracker{To: p, Ask: ask}.Stage())
	}
	return failed
}

func (p *promise[R]) setAsker(asker *askstate.Monitor) {
	if p.Asker.Load() != asker {
		p.Asker.Store(asker)
	}
}

// explain adds to e what the door knows about an ask whose context has ended. Both of its methods are optional.
func explain(e *AskError, door any, key string, recorded askstate.Stage) {
	if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) {
		return
	}
	if d, ok := door.(interface{ Explain(key string) string }); ok {
		e.Waited = d.Explain(key)
	}
	if e.Fate == Handled { // the handler returned the error
		return
	}
	e.Stage = Stage(recorded)
	if d, ok := door.(interface {
		Stage(string, askstate.Stage) askstate.Stage
	}); ok {
		e.Stage = Stage(d.Stage(key, recorded))
	}
}

// A promise is the caller's end of a local ask. A system reuses its promises, so each ask has a number, by which a late
// reply to an earlier one is recognized.
type promise[R any] struct {
	askstate.Progress
	done chan struct{} // one token when the ask has ended
	pool *promisePool[R]
	sys  *System

	// state has the number of the last ask, which is a multiple of nextAsk, and the bit waits. The goroutine that clears that
	// bit ends the ask, and only it may write the result. The caller owns the result once done has its token.
	state    atomic.Uint64
	requeued atomic.Uint64 // the number of the last ask that was requeued
	value    R
	err      error
	answered bool             // by an actor; else the ask was dropped, or given up
	timed    bool             // deadline is not zero; the asker's
	linger   scheduler.Linger // the asker's
	sleeper  askstate.Sleeper
	memo     any // see askstate.Call.Memo

	mu       sync.Mutex
	deadline time.Time     // zero for none
	limit    time.Duration // from the start of the ask to its deadline
	expiry   askstate.Expiry
	hook     askstate.Hooks // run at the end of the ask
}

// The bits of a promise's state.
const (
	waits   = 1 << iota
	hooked  // there is a hook: the end of the ask takes the mutex
	nextAsk // added to the number
)

// promisePool keeps the promises of one answer type within one system.
type promisePool[R any] struct {
	idle sync.Pool
	sys  *System
}

// promiseFor returns a promise that is not in use. Only a door with a home has a pool, because a global one would pass
// channels between the bubbles of testing/synctest.
func promiseFor[M, R any](door Door[M]) *promise[R] {
	if c, ok := door.(*Cell[M]); ok { // spares most asks the look into the system's table
		t := c.messageType()
		if known := t.answers.Load(); known != nil {
			if p, ok := (*known).(*promisePool[R]); ok {
				return p.get()
			}
		}
		p := promisesOf[R](t.system)
		known := any(p)
		t.answers.CompareAndSwap(nil, &known)
		return p.get()
	}
	if h, ok := door.(Host); ok {
		if sys := h.Home().System(); sys != nil {
			return promisesOf[R](sys).get()
		}
	}
	return &promise[R]{done: make(chan struct{}, 1)}
}

// promisesOf gives the system's pool.
func promisesOf[R any](s *System) *promisePool[R] {
	if p, ok := s.callPromises.(*promisePool[R]); ok {
		return p
	}
	return shared(s, func() *promisePool[R] { return &promisePool[R]{sys: s} })
}

func (p *promisePool[R]) get() *promise[R] {
	if q, ok := p.idle.Get().(*promise[R]); ok {
		return q
	}
	return &promise[R]{done: make(chan struct{}, 1), pool: p, sys: p.sys}
}

// begin begins an ask and gives its number.
func (p *promise[R]) begin(ctx context.Context, timeout time.Duration) (ask uint64) {
	ask = p.state.Load() + nextAsk
	if deadline, ok := ctx.Deadline(); ok || p.timed || timeout > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.deadline, p.timed = deadline, ok; timeout > 0 {
			p.limitLocked(ask, timeout)
		} else if ok {
			p.limit = time.Until(deadline)
		}
	}
	p.state.Store(ask | waits)
	return ask
}

// limitLocked applies a timeout, unless the context's deadline is earlier.
func (p *promise[R]) limitLocked(ask uint64, timeout time.Duration) {
	deadline := p.expiry.After(timeout)
	if p.timed && p.deadline.Before(deadline) {
		p.limit = timeout - deadline.Sub(p.deadline)
		return
	}
	p.deadline, p.limit, p.timed, p.expiry.Ask = deadline, timeout, true, ask
	if !p.expiry.Covers(deadline) {
		p.expiry.Set(deadline, p.expire)
	}
}

// expire runs when the expiry's timer fires.
func (p *promise[R]) expire() {
	p.mu.Lock()
	ask, expired := p.expiry.Ask, false
	p.expiry.Fired()
	if p.Open(ask) {
		if expired = time.Until(p.deadline) <= 0; expired {
			askstate.Tracker{To: p, Ask: ask}.Abandon()
		} else {
			p.expiry.Set(p.deadline, p.expire)
		}
	}
	p.mu.Unlock()
	if expired {
		p.Drop(ask, context.DeadlineExceeded)
	}
}

// wait gives the end of the ask, which is that of ctx at the latest.
func (p *promise[R]) wait(ctx context.Context, ask uint64) (v R, answered bool, err error) {
	if p.linger.Pays() {
		runtime.Gosched()
		p.linger.Paid(len(p.done) > 0)
	}
	if len(p.done) > 0 {
		<-p.done
		return p.value, p.answered, p.err
	}
	p.sleeper.Sleep()
	if ctx.Done() == nil {
		<-p.done // much cheaper than a select
	} else {
		select {
		case <-p.done:
		case <-ctx.Done():
			askstate.Tracker{To: p, Ask: ask}.Abandon()
			p.Drop(ask, ctx.Err()) // unless it is being answered right now
			<-p.done
		}
	}
	p.sleeper.Wake()
	return p.value, p.answered, p.err
}

// Sleeping serves [askstate.Wave]. It returns nil if the ask has ended.
func (p *promise[R]) Sleeping(ask uint64) *askstate.Sleeper {
	if !p.Open(ask) {
		return nil
	}
	return &p.sleeper
}

// recycle lets another ask use the promise. Late replies are recognized by their number.
// An abandoned promise is not reused, because its request may still be queued.
func (p *promise[R]) recycle() {
	if p.pool != nil && p.Abandoned.Load() == 0 {
		var none R
		p.value, p.err = none, nil
		p.pool.idle.Put(p)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expiry.Stop()
}

// Drop ends an ask that nobody has answered.
func (p *promise[R]) Drop(ask uint64, err error) {
	var none R
	p.End(ask, none, err, false)
}

// End ends the ask, if it is the one that waits.
func (p *promise[R]) End(ask uint64, v R, err error, answered bool) bool {
	hook, ok := p.claim(ask)
	if !ok {
		return false
	}
	p.value, p.err, p.answered = v, err, answered
	p.done <- struct{}{}
	hook.Run()
	return true
}

// claim gives the right to end the ask to the first who comes.
func (p *promise[R]) claim(ask uint64) (hook askstate.Hooks, ok bool) {
	if p.state.CompareAndSwap(ask|waits, ask) {
		return hook, true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state.CompareAndSwap(ask|waits|hooked, ask) {
		hook, p.hook = p.hook, askstate.Hooks{}
		return hook, true
	}
	return hook, false
}

// OnEnd has f run at the end of the ask.
func (p *promise[R]) OnEnd(ask uint64, f func()) {
	if !p.hooks(ask, f) {
		f()
	}
}

// hooks tells whether the end of the ask, which is still to come, will run f.
func (p *promise[R]) hooks(ask uint64, f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.state.CompareAndSwap(ask|waits, ask|waits|hooked) && p.state.Load() != ask|waits|hooked {
		return false
	}
	p.hook.Add(f)
	return true
}

func (p *promise[R]) Answer(c context.Context, ask uint64, v R) error {
	if !p.End(ask, v, nil, true) {
		lost(c, p.sys, v, ReasonLateReply)
	}
	return nil
}

func (p *promise[R]) Fail(c context.Context, ask uint64, err error) error {
	var none R
	if !p.End(ask, none, err, true) {
		lost(c, p.sys, err, ReasonLateReply)
	}
	return nil
}

func (p *promise[R]) Open(ask uint64) bool { return p.state.Load()&^hooked == ask|waits }

func (p *promise[R]) DeadlineOf(ask uint64) (time.Time, bool) {
	deadline, _ := p.TimeLimit(ask)
	return deadline, !deadline.IsZero()
}

func (p *promise[R]) TimeLimit(ask uint64) (time.Time, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state.Load()&^(waits|hooked) != ask {
		return time.Time{}, 0
	}
	return p.deadline, p.limit
}

func (*promise[R]) Responder() askstate.Responder[R] { return nil }
