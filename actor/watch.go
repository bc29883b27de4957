package actor

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// Watch delivers m to the actor of c once the actor of ref has stopped, after all that it sent. The
// watch ends with the watcher's incarnation. It returns ErrNotWatchable unless ref is a local
// actor, and ErrStopped if the watcher is stopping.
func Watch[M, N any](c *Ctx[M], ref Ref[N], m M) error {
	watched, ok := ref.door.(anyCell)
	if !ok {
		return fmt.Errorf("watch %s: %w", ref, ErrNotWatchable)
	}
	core := c.base.Core
	if core.Phase() >= cell.Unwinding { // The incarnation's watches have been cancelled already.
		return &refusal{to: core, err: ErrStopped}
	}
	watcher, target := core.Handle.(*Cell[M]), cell.Family{Core: watched.base()}
	notice := &selfMessage[M]{of: c, msg: m}
	watcher.needExtras().awaited.add(notice)
	if entry := target.Watch(func() { watcher.post(notice, 0) }); entry != nil {
		notice.unwatch = func() { target.Unwatch(entry) }
	}
	return nil
}
