package actor

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
)

// ErrSelfAsk means that an actor's handler or Start asked that same actor, which could never
// reply. Use [Ctx.Go] or Tell.
const ErrSelfAsk = Error("actor: an actor cannot wait for its own reply; use Ctx.Go or Tell")

// A monitor is the state of a managed cell that other goroutines read and set without its lock.
type monitor struct {
	flags atomic.Uint32
	asks  atomic.Uint32 // pending asks below askEnded; a wrapping count of ended ones above
}

const (
	flagDraining    = 1 << iota
	flagWatched     // Busy was called: the next message records its own start time
	flagAskable     // a message may contain a Reply; kept here because senders write near Cell.kind
	flagBegunBefore // a handler has had the current ask before
)

const askEnded = 1 << 22

func (m *monitor) has(flags uint32) bool { return m.flags.Load()&flags != 0 }

// Asking reports whether a managed cell, its Go functions or its children are waiting in [Ask]
// with the actor's context. The token changes whenever such an ask begins or ends.
func (c *Cell[M]) Asking() (waiting bool, token uint32) {
	if c.owner != nil {
		token = c.owner.asks.Load()
	}
	return token%askEnded != 0, token
}

// Draining reports whether the actor is a managed cell that was asked to finish, as in a handoff. It
// is extension API, and safe for concurrent use.
func (c *Ctx[M]) Draining() bool { return c.base.cell().isDraining() }

func (c *Cell[M]) isDraining() bool { return c.owner != nil && c.owner.has(flagDraining) }

// monitored returns the monitor of c or of its nearest managed ancestor, or nil.
func (c *Cell[M]) monitored() *monitor {
	if c.owner != nil {
		return &c.owner.monitor
	}
	return c.parent.impl.monitored()
}

func (*root) monitored() *monitor { return nil }

// askerOf returns the monitor of the actor that owns ctx, if it has one, and ErrSelfAsk if the ask
// would block its own recipient.
func askerOf[M any](ctx context.Context, to Ref[M]) (*monitor, error) {
	current, ok := Current(ctx).(runner)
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

// noteBegun sets or clears flagBegunBefore. It writes nothing for a series of new asks.
func (m *monitor) noteBegun(before bool) {
	if before {
		m.flags.Or(flagBegunBefore)
	} else if m.has(flagBegunBefore) {
		m.flags.And(^uint32(flagBegunBefore))
	}
}
