package actor

import (
	"context"
	"time"
)

// Reply is where the answer to one request goes. It is a small value that may be kept, and passed to others; the first answer
// counts, later ones are dead letters. The zero Reply discards.
type Reply[R any] struct {
	to  answerer[R]
	ask uint64 // which of the asks that to has served
}

// answerer is the asker's end of a reply.
type answerer[R any] interface {
	tracked
	answer(c context.Context, ask uint64, v R) error
	fail(c context.Context, ask uint64, err error) error
	// end ends the ask with v or err if it is still open; false if it is not. answered tells that the recipient has said so.
	end(ask uint64, v R, err error, answered bool) bool
	open(ask uint64) bool
	// onEnd runs f at the end of the ask, at once if that has been.
	onEnd(ask uint64, f func())
	deadlineOf(ask uint64) (time.Time, bool)
	// responder is who answers elsewhere; nil for an ask of this process.
	responder() Responder[R]
	// through adds a filter. It is a method so that a package that names a Reply does not compile that.
	through(ReplyFilter[R]) answerer[R]
}

// Send replies. It is not an error if the caller has gone. An error means that the reply could not
// be sent and is a dead letter; a handler may return it without failing. Send does not block,
// except that a reply over 8 KiB waits up to 10 s while 128 MiB of replies are queued for the
// caller's node.
func (r Reply[R]) Send(c context.Context, v R) error {
	if r.to == nil {
		return nil
	}
	return r.to.answer(c, r.ask, v)
}

// Fail answers with an error, which Ask returns as it is; the actor goes on. A nil err is ErrNoReply.
// If err wraps the error of another ask, the asker sees its text and causes, but not its
// [AskError] or [Fate]: those always describe the asker's own request.
func (r Reply[R]) Fail(c context.Context, err error) error {
	if r.to == nil {
		return nil
	}
	if err == nil {
		err = ErrNoReply
	}
	return r.to.fail(c, r.ask, withoutOutcome(err))
}

// Promise returns the asker's end, if it still waits: routing packages register it under a
// correlation id and resolve it when the answer comes from elsewhere. A request that itself came
// from another node has one too, so that it can be forwarded.
func (r Reply[R]) Promise() (Promise[R], bool) { return Promise[R](r), r.to != nil && r.to.open(r.ask) }

// drop fails the request of a message that nobody will handle.
func (r Reply[R]) drop(err error) {
	if r.to != nil {
		var none R
		r.to.end(r.ask, none, err, false)
	}
}

// A Promise is a pending ask. It is extension API. Its methods are safe for concurrent use, and all
// but OnEnd do nothing after the ask has ended.
type Promise[R any] struct {
	to  answerer[R]
	ask uint64
}

// Resolve completes the ask with v.
func (p Promise[R]) Resolve(v R) { p.to.end(p.ask, v, nil, true) }

// Fail completes the ask with the error that its recipient has answered; Ask returns it as it is.
func (p Promise[R]) Fail(err error) {
	var none R
	p.to.end(p.ask, none, err, true)
}

// Reject fails an ask that will not be answered. A local Ask returns an [AskError] wrapping err.
func (p Promise[R]) Reject(err error) {
	var none R
	p.to.end(p.ask, none, err, false)
}

// OnEnd registers f to run once when the asker stops waiting (answered, failed or context ended);
// at once if it already has. Routing packages drop their table entry there.
func (p Promise[R]) OnEnd(f func()) { p.to.onEnd(p.ask, f) }

// Deadline is when the asker gives up, if ever; the remaining time (never the instant) travels.
func (p Promise[R]) Deadline() (time.Time, bool) { return p.to.deadlineOf(p.ask) }

// Responder returns the value passed to [ReplyTo] for a remote request, or nil for a local ask.
func (p Promise[R]) Responder() Responder[R] { return p.to.responder() }

// lost counts an answer that does not reach its asker in the system of the actor that gave it.
func lost(c context.Context, sys *System, v any, reason Reason) {
	if sys == nil && c != nil {
		if h, ok := Current(c).(Host); ok {
			sys = h.Home().System()
		}
	}
	if sys != nil {
		sys.letters.add(DeadLetter{"asker", v, reason})
	}
}
