package actor

import "fmt"

// watchable is a door to an actor of this process.
type watchable interface {
	watched() *core
}

func (c *Cell[M]) watched() *core { return &c.core }

// Watch delivers m to the actor of c once the actor of ref has stopped, after all that it sent. The
// watch ends with the watcher's incarnation. It returns ErrNotWatchable unless ref is a local
// actor, and ErrStopped if the watcher is stopping.
func Watch[M, N any](c *Ctx[M], ref Ref[N], m M) error {
	w, ok := ref.door.(watchable)
	if !ok {
		return fmt.Errorf("watch %s: %w", ref, ErrNotWatchable)
	}
	cell := c.base.core.impl.(*Cell[M])
	if cell.phase >= unwinding {
		return &refusal{to: &cell.core, err: ErrStopped}
	}
	target := w.watched()
	n := &note[M]{life: c, msg: m}
	cell.owned().notes.add(n)
	if e := target.onEnd(func() { cell.post(n, 0) }); e != nil {
		n.forget = func() { target.forget(e) }
	}
	return nil
}
