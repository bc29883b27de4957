package wire

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// Pending is the ask behind an encoded request, kept under a correlation ID. It is extension API.
type Pending interface {
	// Resolve answers with an encoded R, which is decoded before it returns; if
	// it cannot be decoded the ask fails with the reason.
	Resolve(payload []byte)
	// Fail answers with the recipient's own error, which the asker gets as it is.
	Fail(err error)
	// Reject fails an ask that will not be answered.
	Reject(err error)
	// OnEnd registers f to run once when the ask ends.
	OnEnd(f func())
	// Deadline returns the caller's deadline, if it has a known one.
	Deadline() (time.Time, bool)
	// Replier is what [Protocol.Decode] was given for a request that came from
	// another node and is passed on; nil for an ask of this process.
	Replier() Replier
	// Tracker follows the stage of the ask.
	Tracker() askstate.Tracker
}

// Replier sends the reply to one remote request. It is extension API. At most one of its methods is
// called, once. An optional Deadline method returns the caller's deadline, which is forwarded with
// the request.
type Replier interface {
	// Reply sends an encoded R. The payload is valid only during the call.
	Reply(payload []byte) error
	// Answer sends the error that the recipient has answered; see [AppendError].
	Answer(err error) error
	// Fail reports that the recipient will not answer. The asker gets an [actor.AskError], whose
	// outcome is unknown unless err wraps [actor.ErrNotHandled] or [actor.ErrHandled].
	Fail(err error) error
}

// promised is a pending ask of this process, or one from elsewhere that is on
// its way through it.
type promised[R any] struct {
	actorhook.Promise[R]
	named *named
}

func (p promised[R]) Resolve(payload []byte) {
	v, err := decodeReply[R](p.named, payload)
	if err != nil {
		p.Reject(actorhook.Fated(err, actor.Handled))
		return
	}
	p.Promise.Resolve(v)
}

func (p promised[R]) Replier() Replier {
	if remote, ok := p.Responder().(interface{ Replier() Replier }); ok {
		return remote.Replier()
	}
	return nil
}

func decodeReply[R any](n *named, payload []byte) (v R, err error) {
	if n.reply.decode(payload, unsafe.Pointer(&v)) {
		return v, nil
	}
	return decodeReplyBy[R](n, payload)
}

// decodeReplyBy has the codec decode a reply.
func decodeReplyBy[R any](n *named, payload []byte) (v R, err error) {
	err = n.decodeInto(payload, &v)
	return v, err
}

// answerer is the responder of a request that was decoded here.
type answerer[R any] struct {
	named *named
	to    Replier
	end   actorhook.Distant[R]
}

func (a *answerer[R]) Replier() Replier { return a.to }

// Respond encodes v; if that fails, the asker learns so at once.
func (a *answerer[R]) Respond(v R) error {
	b := a.named.buffer()
	defer a.named.keep(b)
	payload, err := appendReply(a.named, (*b)[:0], v)
	if err == nil {
		*b = payload
		return a.to.Reply(payload)
	}
	if lost := a.to.Fail(err); lost != nil {
		return fmt.Errorf("%w; and its asker cannot be told: %w", err, lost)
	}
	return err
}

func appendReply[R any](n *named, dst []byte, v R) ([]byte, error) {
	if out := n.reply.encode(dst, unsafe.Pointer(&v)); out != nil {
		return out, nil
	}
	out, err := appendValue(n.codec, dst, v)
	if err != nil {
		n.unencoded.Add(1)
		err = fmt.Errorf("%w: reply of %s by %s: %w", ErrUnencodable, n.name, n.codec.Name(), err)
		return dst, actorhook.Fated(err, actor.Handled)
	}
	return out, nil
}

// Fail is the only place that declares an error to be the recipient's answer.
func (a *answerer[R]) Fail(err error) error { return a.to.Answer(err) }

// Reject ends a request that its recipient has not answered.
func (a *answerer[R]) Reject(err error) { _ = a.to.Fail(err) }

// buffer is what a reply is encoded into; keep has the next one use it again.
func (n *named) buffer() *[]byte {
	if b, ok := n.buffers.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

func (n *named) keep(b *[]byte) {
	const big = 64 << 10 // left to the collector, so that one big reply does not stay in memory
	if cap(*b) <= big {
		n.buffers.Put(b)
	}
}
