package actor

import (
	"runtime/debug"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// deferCurrent takes the receipt from the current message, which then stays unacknowledged. message is an *M.
func (c *Cell[M]) deferCurrent() (message any, _ extension.Receipt, _ error) { //nolint:unused // called through plainControls
	s := c.at
	if s == nil || s.isStashed() {
		return nil, nil, ErrNoMessage
	}
	receipt := s.with
	s.with = nil
	return &s.m, receipt, nil
}

// A requeued is a slot of any message type.
type requeued struct {
	m       any
	receipt extension.Receipt
}

func (c *core) requeue(m any, receipt extension.Receipt) {
	if r, ok := receipt.(interface{ Requeued() }); ok {
		r.Requeued()
	}
	if t := track(m); !t.IsZero() {
		t.Requeue()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	stored, _ := c.sys.requeued.Load(c)
	before, _ := stored.([]requeued)
	c.sys.requeued.Store(c, append(before, requeued{m, receipt}))
}

// stashRequeued runs when an incarnation's Background functions have returned.
func (c *Cell[M]) stashRequeued() {
	all, ok := c.sys.requeued.LoadAndDelete(&c.core)
	if !ok {
		return
	}
	var slots []slot[M]
	for _, r := range all.([]requeued) {
		m, _ := r.m.(M) // fails only for a nil interface, which is the zero M
		slots = append(slots, slot[M]{m, r.receipt})
	}
	o := c.owned()
	c.mu.Lock() // for Evict
	defer c.mu.Unlock()
	o.stash = append(slots, o.stash...)
}

// Background is [Ctx.Go] without a result message. An error or a panic fails the actor, after the
// messages that are in its mailbox by then. f must return soon after c is done. A handoff waits
// for f, so work without an end of its own should use the context of [Ctx.UntilDrain].
func (c *Ctx[M]) Background(f func() error) { c.base.core.background(f, c.EndBackground) }

func (c *core) background(f func() error, end func(error)) {
	c.beginTask()
	go func() {
		var err error
		returned := false
		defer func() {
			if p := recover(); !returned {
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
func (c *Ctx[M]) BeginBackground() { c.base.core.beginBackground() }

func (c *core) beginBackground() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aside++
}

// EndBackground ends the work of [Ctx.BeginBackground], from any goroutine. An error fails the actor.
func (c *Ctx[M]) EndBackground(err error) { cellOf(c).endBackground(c, err) }

func (c *Cell[M]) endBackground(life *Ctx[M], err error) { //nolint:unused // called through controls
	if err != nil {
		c.post(&note[M]{life: life, err: err}, 1)
		return
	}
	c.mu.Lock()
	c.aside--
	c.mu.Unlock()
	c.poke()
}
