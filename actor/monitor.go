package actor

import (
	"context"
	"runtime"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// ErrSelfAsk means that an actor's handler or Start asked that same actor, which could never
// reply. Use [Ctx.Go] or Tell.
const ErrSelfAsk = Error("actor: an actor cannot wait for its own reply; use Ctx.Go or Tell")

// A monitor adds the operations that only the cell uses.
type monitor struct{ askstate.Monitor }

func (m *monitor) has(flags uint32) bool { return m.Flags.Load()&flags != 0 }

// noteBegun sets or clears FlagBegunBefore. It writes nothing for a series of new asks.
func (m *monitor) noteBegun(before bool) {
	if before {
		m.Flags.Or(askstate.FlagBegunBefore)
	} else if m.has(askstate.FlagBegunBefore) {
		m.Flags.And(^uint32(askstate.FlagBegunBefore))
	}
}

// Asking reports whether a managed cell, its Go functions or its children are waiting in [Ask]
// with the actor's context. The token changes whenever such an ask begins or ends.
func (c *Cell[M]) Asking() (waiting bool, token uint32) {
	if c.owner != nil {
		token = c.owner.Asks.Load()
	}
	return token%askstate.AskEnded != 0, token
}

// Draining reports whether the actor is a managed cell that was asked to finish, as in a handoff. It
// is extension API, and safe for concurrent use.
func (c *Ctx[M]) Draining() bool { return c.base.cell().isDraining() }

func (c *Cell[M]) isDraining() bool { return c.owner != nil && c.owner.has(askstate.FlagDraining) }

// monitored returns the monitor of c or of its nearest managed ancestor, or nil.
func (c *Cell[M]) monitored() *askstate.Monitor {
	if c.owner != nil {
		return &c.owner.Monitor
	}
	return c.parent.impl.monitored()
}

func (*root) monitored() *askstate.Monitor { return nil }

// askerOf returns the monitor of the actor that owns ctx, if it has one, and ErrSelfAsk if the ask
// would block its own recipient.
func askerOf[M any](ctx context.Context, to Ref[M]) (*askstate.Monitor, error) {
	current, ok := extension.CurrentCell(ctx).(runner)
	if !ok {
		return nil, nil
	}
	if d, ok := to.door.(interface {
		Local(key string) (Ref[M], bool)
	}); ok {
		if local, ok := d.Local(to.key); ok { // a remote ref that leads to this node
			to = local
		}
	}
	if c, ok := current.(*Cell[M]); ok && (to == c.ref() || to == c.self()) && onRunner() {
		return nil, ErrSelfAsk
	}
	return current.monitored(), nil
}

// onRunner reports whether the calling goroutine is running a handler, Start, Loop or cleanup
// function. The context cannot tell, because Go functions and other goroutines share it.
func onRunner() bool {
	var pcs [128]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs[:])])
	prefix := replyType.PkgPath() + ".(*Cell[...])."
	for {
		frame, more := frames.Next()
		switch strings.TrimPrefix(frame.Function, prefix) {
		case "handle", "makeBehavior", "loopOn", "guard":
			return true
		}
		if !more {
			return false
		}
	}
}
