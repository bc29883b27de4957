package workflow

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// An audit finds the steps that a Replay executes for the past: those that the run has not stored, and
// that come before one that it has. A nil audit does nothing.
type audit struct {
	start    int64 // identifies the run's turn
	stored   map[string]bool
	finished bool // so every new step is for the past

	mu   sync.Mutex
	past []string
}

// An addedStep is a new step that a branch has passed, linked to those before it.
type addedStep struct {
	name    string
	earlier [2]*addedStep
	noted   bool
}

// with returns the steps of both.
func (s *addedStep) with(other *addedStep) *addedStep {
	switch {
	case other == nil || other == s:
		return s
	case s == nil:
		return other
	}
	return &addedStep{earlier: [2]*addedStep{s, other}}
}

func newAudit(h *history, finished bool) *audit {
	a := &audit{start: h.start.At, stored: map[string]bool{}, finished: finished}
	for name := range h.steps {
		a.stored[name] = true
	}
	return a
}

// reach is called when a branch gets to a step.
func (a *audit) reach(b *branch, name string) {
	if a != nil && a.stored[name] {
		a.note(b.added)
	}
}

// pass is called with the step's result.
func (a *audit) pass(b *branch, s *step, err error) {
	if a == nil || a.stored[s.first.Step] || s.kind() == KindRace || s.kind() == KindSelect || errors.Is(err, ErrCancelled) {
		return
	}
	b.added = &addedStep{name: s.first.Step, earlier: [2]*addedStep{b.added}}
	if a.finished {
		a.note(b.added)
	}
}

func (a *audit) note(s *addedStep) {
	if s == nil || s.noted {
		return
	}
	s.noted = true
	a.note(s.earlier[0])
	a.note(s.earlier[1])
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.name != "" && !slices.Contains(a.past, s.name) {
		a.past = append(a.past, s.name)
	}
}

func (a *audit) err() error {
	const shown = 20
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.past) == 0 {
		return nil
	}
	return fmt.Errorf("workflow: the code executes %d new steps at places that the run had passed: %q; test w.Version() to keep them from older runs",
		len(a.past), a.past[:min(len(a.past), shown)])
}
