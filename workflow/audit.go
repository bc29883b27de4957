package workflow

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// An audit finds the steps that a Replay executes for the past: those that the run has not stored, and
// that come before one that it has. A nil audit does nothing.
type audit struct {
	start    int64 // identifies the run's turn
	stored   map[string]bool
	finished bool // so every new step is for the past
	noted    map[*trail]bool

	mu   sync.Mutex
	past []string
	// What the function has not reached of the stored steps and compensations, and its new waits.
	ended, pending, compensations, waits map[string]bool
	caughtUp                             bool // it has reached a step that the run was waiting for
}

func newAudit(h *history, finished bool) *audit {
	a := &audit{start: h.start.At, stored: map[string]bool{}, finished: finished, noted: map[*trail]bool{}}
	a.ended, a.pending, a.compensations, a.waits = map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	for name, s := range h.steps {
		a.stored[name] = true
		if s.done() {
			a.ended[name] = true
		} else {
			a.pending[name] = true
		}
	}
	for name := range h.compensations {
		a.compensations[name] = true
	}
	return a
}

// reach is called when a branch gets to a step.
func (a *audit) reach(b *branch, o *op) {
	if a == nil {
		return
	}
	if a.stored[o.name] {
		a.note(b.added)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.caughtUp = a.caughtUp || a.pending[o.name]
	delete(a.ended, o.name)
	if !a.stored[o.name] && o.kind != KindRace && o.kind != KindSelect {
		a.waits[o.name] = true
	}
}

func (a *audit) register(compensation string) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.compensations, compensation)
}

// pass is called with the step's result.
func (a *audit) pass(b *branch, s *step, err error) {
	if a == nil {
		return
	}
	a.mu.Lock()
	delete(a.waits, s.Step)
	a.mu.Unlock()
	if a.stored[s.Step] || s.Kind == KindRace || s.Kind == KindSelect || errors.Is(err, ErrCancelled) {
		return
	}
	b.added = b.added.then(s.Step)
	if a.finished {
		a.note(b.added)
	}
}

func (a *audit) note(s *trail) {
	if s == nil || a.noted[s] {
		return
	}
	a.noted[s] = true
	a.note(s.earlier[0])
	a.note(s.earlier[1])
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.name != "" && !slices.Contains(a.past, s.name) {
		a.past = append(a.past, s.name)
	}
}

// err returns what is wrong with a replay that has ended with a status.
func (a *audit) err(status Status) error {
	const shown = 20
	a.mu.Lock()
	defer a.mu.Unlock()
	past := a.past
	if status == Waiting && !a.caughtUp && len(a.ended) > 0 { // it waits before steps that the run has passed
		past = slices.Concat(past, slices.Sorted(maps.Keys(a.waits)))
	}
	switch {
	case len(past) > 0:
		return fmt.Errorf("workflow: the code executes %d new steps at places that the run had passed: %q; test w.Version() to keep them from older runs",
			len(past), past[:min(len(past), shown)])
	case status == Waiting && a.caughtUp && len(a.compensations) > 0:
		return fmt.Errorf("workflow: the stored compensation %q is no longer registered, so the run stalls if it fails", slices.Min(slices.Collect(maps.Keys(a.compensations))))
	}
	return nil
}
