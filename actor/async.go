package actor

import (
	"context"
	"runtime/debug"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// Go runs f on a new goroutine and delivers its result to the actor as a message. Use it for
// blocking work such as an ask or a query. f must return when ctx is done, because stopping and
// restarting wait for it. A draining actor still handles the result; after a stop it is a dead
// letter. A panic in f fails the actor. f may use only the context methods of c. The actor must
// limit how many functions it runs.
func (c *Ctx[M]) Go(f func(ctx context.Context) M) { controlsOf(c).goTask(c, f) }

func (c *Cell[M]) goTask(of *Ctx[M], f func(context.Context) M) { //nolint:unused // called through controls
	c.core.BeginTask(true)
	result := &selfMessage[M]{of: of, isResult: true}
	if c.owner != nil && c.current != nil {
		result.ask = track(c.current.m)
	}
	ctx := of.MessageContext()
	go func() {
		returned := false
		defer func() {
			p := recover()
			if !returned {
				result.err = &panicked{p, debug.Stack()}
			}
			c.post(result, 1)
		}()
		result.msg = f(ctx)
		returned = true
	}()
}

// Background is [Ctx.Go] without a result message. An error or a panic fails the actor, after the
// messages that are in its mailbox by then. f must return soon after c is done. A handoff waits
// for f, so work without an end of its own should use the context of [Ctx.UntilDrain].
func (c *Ctx[M]) Background(f func() error) { background(c.base.Core, f, c.EndBackground) }

func background(c *cell.Core, f func() error, end func(error)) {
	c.BeginTask(true)
	go func() {
		var err error
		returned := false
		defer func() {
			p := recover()
			if !returned {
				err = &panicked{p, debug.Stack()}
			}
			end(err)
		}()
		err = f()
		returned = true
	}()
}

// BeginBackground is [Ctx.Background] for work that runs on a goroutine of the caller's choice. It
// is extension API. Call it on the actor, and call [Ctx.EndBackground] once, soon after c is done
// at the latest.
func (c *Ctx[M]) BeginBackground() { c.base.Core.BeginTask(false) }

// EndBackground ends the work of [Ctx.BeginBackground], from any goroutine. An error fails the actor.
func (c *Ctx[M]) EndBackground(err error) { controlsOf(c).endBackground(c, err) }

func (c *Cell[M]) endBackground(of *Ctx[M], err error) { //nolint:unused // called through controls
	if err != nil {
		c.post(&selfMessage[M]{of: of, err: err}, 1)
	} else {
		c.core.EndTask()
	}
}

// UntilDrain returns a context that ends when the actor is asked to finish its queued work, as at
// the start of a handoff, or else when c ends. It has the values of c. UntilDrain is safe for
// concurrent use.
//
// A drain waits for the functions of [Ctx.Go] and [Ctx.Background] before it cancels c. Use this
// context for work that would not end by itself, such as reading a subscription. When it ends, a
// Background function should return nil, because an error fails the actor.
//
// Only sharded entities, singletons and other managed cells drain. For any other actor, including an
// entity's child, the context ends with c. A singleton with a Stop message gets that message instead,
// and drains only if its time runs short.
func (c *Ctx[M]) UntilDrain() context.Context { return c.base.UntilDrain(c) }

// Draining reports whether the actor is a managed cell that was asked to finish, as in a handoff. It
// is extension API, and safe for concurrent use.
func (c *Ctx[M]) Draining() bool { return c.base.Core.IsDraining() }
