package actor

import (
	"context"
	"runtime"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// ErrSelfAsk means that an actor's handler or Start asked that same actor, which could never
// reply. Use [Ctx.Go] or Tell.
const ErrSelfAsk = Error("actor: an actor cannot wait for its own reply; use Ctx.Go or Tell")

// A remoteDoor is a [Door] to another node's actors, which may turn out to be on this node.
type remoteDoor[M any] interface {
	Local(key string) (Ref[M], bool)
}

// askerOf returns the monitor of the actor that owns ctx, if it has one, and ErrSelfAsk if the ask
// would block its own recipient.
func askerOf[M any](ctx context.Context, to Ref[M]) (*askstate.Monitor, error) {
	current, ok := extension.CurrentCell(ctx).(anyCell)
	if !ok {
		return nil, nil
	}
	if d, ok := to.door.(remoteDoor[M]); ok {
		if local, ok := d.Local(to.key); ok {
			to = local
		}
	}
	if c, ok := current.(*Cell[M]); ok && (to == Ref[M]{door: c} || to == c.self()) && onRunner() {
		return nil, ErrSelfAsk
	}
	return cell.Family{Core: current.base()}.AskMonitor(), nil
}

// onRunner reports whether the calling goroutine is running a handler, Start, Loop or cleanup
// function. The context cannot tell, because Go functions and other goroutines share it.
func onRunner() bool {
	var pcs [128]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs[:])])
	prefix := replyType.PkgPath() + ".(*runner[...])."
	for {
		frame, more := frames.Next()
		switch strings.TrimPrefix(frame.Function, prefix) {
		case "handle", "makeBehavior", "runLoop", "guard":
			return true
		}
		if !more {
			return false
		}
	}
}

// holdAsker keeps the code of a managed cell from going on after a failed ask while its system is paused.
// An interruption has spared that code because it was waiting. ctx is that of the ask.
func holdAsker(ctx context.Context) {
	cell.Pause{Core: extension.CurrentCell(ctx).(anyCell).base()}.AwaitSystem()
}
