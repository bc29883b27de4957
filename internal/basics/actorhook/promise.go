package actorhook

import (
	"time"
	"unsafe"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// A Promise is a pending ask. Its methods are safe for concurrent use, and all
// but OnEnd do nothing after the ask has ended.
type Promise[R any] struct {
	to  askstate.Answerer[R]
	ask uint64
}

// PromiseOf returns the asker's end, and whether it still waits. Routing packages register it under a
// correlation ID, and resolve it when the answer comes from elsewhere. A request that itself came
// from another node has one too, so that it can be forwarded.
func PromiseOf[R any](r actor.Reply[R]) (_ Promise[R], open bool) {
	p := asPromise(r)
	return p, p.to != nil && p.to.Open(p.ask)
}

// asPromise relies on both types having the same fields, which a test checks. An accessor would add to the API of Reply.
func asPromise[R any](r actor.Reply[R]) Promise[R] { return *(*Promise[R])(unsafe.Pointer(&r)) }

// Reply is the inverse of [PromiseOf].
func (p Promise[R]) Reply() actor.Reply[R] { return *(*actor.Reply[R])(unsafe.Pointer(&p)) }

// Tracker returns the Tracker of the ask.
func (p Promise[R]) Tracker() askstate.Tracker { return askstate.Tracker{To: p.to, Ask: p.ask} }

// Resolve completes the ask with v.
func (p Promise[R]) Resolve(v R) { p.to.End(p.ask, v, nil, true) }

// Fail completes the ask with the error that its recipient has answered; Ask returns it as it is.
func (p Promise[R]) Fail(err error) {
	var none R
	p.to.End(p.ask, none, err, true)
}

// Reject fails an ask that will not be answered. A local Ask returns an [actor.AskError] wrapping err.
func (p Promise[R]) Reject(err error) {
	var none R
	p.to.End(p.ask, none, err, false)
}

// OnEnd registers f to run once when the asker stops waiting (answered, failed or context ended);
// at once if it already has. Routing packages drop their table entry there.
func (p Promise[R]) OnEnd(f func()) { p.to.OnEnd(p.ask, f) }

// Deadline is when the asker gives up, if ever; the remaining time (never the instant) travels.
func (p Promise[R]) Deadline() (time.Time, bool) { return p.to.DeadlineOf(p.ask) }

// Responder returns the value passed to [ReplyTo] for a remote request, or nil for a local ask.
func (p Promise[R]) Responder() askstate.Responder[R] { return p.to.Responder() }

// NewCall returns the promise of one call.
func NewCall(s *actor.System) askstate.Call { return actors.NewCall(s) }

// PromiseFrom takes the results of [askstate.Call.Begin].
func PromiseFrom[R any](to askstate.Answerer[R], ask uint64) Promise[R] { return Promise[R]{to, ask} }
