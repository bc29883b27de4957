package actor

import (
	"context"
	"runtime/debug"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// Go runs f on a new goroutine and delivers its result to the actor as a message. Use it for
// blocking work such as an ask or a query. f must return when ctx is done, because stopping and
// restarting wait for it. A draining actor still handles the result; after a stop it is a dead
// letter. A panic in f fails the actor. f may use only the context methods of c. The actor must
// limit how many functions it runs.
func (c *Ctx[M]) Go(f func(ctx context.Context) M) { cellOf(c).goAside(c, f) }

func (c *Cell[M]) goAside(life *Ctx[M], f func(context.Context) M) { //nolint:unused // called through controls
	c.beginTask()
	n := &note[M]{life: life, result: true}
	if c.owner != nil && c.at != nil {
		n.ask = track(c.at.m)
	}
	ctx := life.MessageContext()
	go func() {
		returned := false
		defer func() {
			if p := recover(); !returned {
				n.err = &panicked{p, debug.Stack()}
			}
			c.post(n, 1)
		}()
		n.msg = f(ctx)
		returned = true
	}()
}

// tooLate deals with a result whose incarnation has ended.
func (c *Cell[M]) tooLate(n *note[M], reason Reason) {
	if n.ask.Stage() == askstate.StageNoReply { // its handler left the reply to this result
		n.ask.Drop(withFate(ErrNoReply, Handled))
	}
	if n.err != nil {
		c.logger().Error("actor's Go function failed", attributes(n.err)...)
		return
	}
	c.sys.drop(DeadLetter{c.path(), n.msg, reason}, ErrNoReply)
}
