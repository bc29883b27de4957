package shutdown

import (
	"context"
	"sync"
)

// Hooks are the shutdown tasks of components.
type Hooks struct {
	mu              sync.Mutex
	leave, after    []Hook
	end             []EndHook
	leaving, ending bool // the lists have been taken
}

// A Hook is a named handoff task.
type Hook struct {
	Name string
	Run  func(context.Context) error
}

// An EndHook is a named task that runs at every shutdown.
type EndHook struct {
	Name string
	Run  func()
}

// TakeLeave gives the leave tasks; none can be added from now on.
func (t *Hooks) TakeLeave() (leave, after []Hook) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaving = true
	return t.leave, t.after
}

// TakeEnd gives the end tasks; none can be added from now on.
func (t *Hooks) TakeEnd() []EndHook {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ending, t.leaving = true, true
	return t.end
}

// OnLeave adds a handoff hook. Like the following methods, it reports false if it is too late.
func (t *Hooks) OnLeave(h Hook) bool { return add(t, &t.leaving, &t.leave, h) }

// AfterHandoff adds a hook that runs after those.
func (t *Hooks) AfterHandoff(h Hook) bool { return add(t, &t.leaving, &t.after, h) }

// OnEnd adds a hook that runs at every shutdown.
func (t *Hooks) OnEnd(h EndHook) bool { return add(t, &t.ending, &t.end, h) }

func add[H any](t *Hooks, taken *bool, list *[]H, h H) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !*taken {
		*list = append(*list, h)
	}
	return !*taken
}
