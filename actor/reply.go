package actor

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// Reply is where the answer to one request goes. It is a small value that may be kept, and passed to others; the first answer
// counts, later ones are dead letters. The zero Reply discards.
type Reply[R any] struct {
	to  askstate.Answerer[R]
	ask uint64 // which of the asks that to has served
}

// Send replies. It is not an error if the caller has gone. An error means that the reply could not
// be sent and is a dead letter; a handler may return it without failing. Send does not block,
// except that a reply over 8 KiB waits up to 10 s while 128 MiB of replies are queued for the
// caller's node.
func (r Reply[R]) Send(c context.Context, v R) error {
	if r.to == nil {
		return nil
	}
	return r.to.Answer(c, r.ask, v)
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
	return r.to.Fail(c, r.ask, withoutOutcome(err))
}

// drop fails the request of a message that nobody will handle.
func (r Reply[R]) drop(err error) {
	if r.to != nil {
		var none R
		r.to.End(r.ask, none, err, false)
	}
}

// lost counts an answer that does not reach its asker in the system of the actor that gave it.
func lost(c context.Context, sys *System, v any, reason Reason) {
	if sys == nil && c != nil {
		if h, ok := extension.CurrentCell(c).(Host); ok {
			sys = h.Home().System()
		}
	}
	if sys != nil {
		sys.letters.add(DeadLetter{"asker", v, reason})
	}
}
