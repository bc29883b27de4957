package function

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file checks new code against an exported run. It only observes the function. The caller of
// Replay reads the findings on another goroutine, so a mutex guards those.

// An Audit finds the steps that a Replay executes for the past: those that the run has not stored, and
// that come before one that it has. A nil audit does nothing.
type Audit struct {
	Start    int64 // identifies the run's turn
	stored   map[string]bool
	pending  map[string]*runlog.Step
	finished bool // so every new step is for the past
	noted    map[*scheduler.Trail]bool

	mu   sync.Mutex
	past []string
	// What the function has not reached of the stored steps and compensations, and its new waits.
	ended, waits  map[string]bool
	compensations map[string]*runlog.Registered
	caughtUp      bool // it has reached a step that the run was waiting for
}

// NewAudit returns the audit for a history that is about to be replayed. finished means that its
// function had ended.
func NewAudit(h *runlog.History, finished bool) *Audit {
	a := &Audit{Start: h.Start.At, stored: map[string]bool{}, pending: maps.Clone(h.Open), finished: finished, noted: map[*scheduler.Trail]bool{}}
	a.ended, a.compensations, a.waits = map[string]bool{}, expectedCompensations(h), map[string]bool{}
	for name, s := range h.Steps {
		a.stored[name] = true
		if s.Done() {
			a.ended[name] = true
		}
	}
	return a
}

// reach is called when a branch gets to a step.
func (a *Audit) reach(b *scheduler.Branch, o *scheduler.Op) {
	if a == nil {
		return
	}
	if a.stored[o.Name] {
		a.note(b.Added)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.caughtUp = a.caughtUp || a.pending[o.Name] != nil
	delete(a.ended, o.Name)
	if !a.stored[o.Name] && o.Kind != runlog.KindRace && o.Kind != runlog.KindSelect {
		a.waits[o.Name] = true
	}
}

func (a *Audit) register(compensation string) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.compensations, compensation)
}

// pass is called with the step's result.
func (a *Audit) pass(b *scheduler.Branch, s *runlog.Step, err error) {
	if a == nil {
		return
	}
	a.mu.Lock()
	delete(a.waits, s.Step)
	a.mu.Unlock()
	if a.stored[s.Step] || s.Kind == runlog.KindRace || s.Kind == runlog.KindSelect || errors.Is(err, runlog.ErrCancelled) {
		return
	}
	b.Added = b.Added.Then(s.Step)
	if a.finished {
		a.note(b.Added)
	}
}

func (a *Audit) note(s *scheduler.Trail) {
	if s == nil || a.noted[s] {
		return
	}
	a.noted[s] = true
	a.note(s.Earlier[0])
	a.note(s.Earlier[1])
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.Name != "" && !slices.Contains(a.past, s.Name) {
		a.past = append(a.past, s.Name)
	}
}

// Err returns what is wrong with a replay that has ended with a status.
func (a *Audit) Err(status runlog.Status) error {
	const shown = 20
	a.mu.Lock()
	defer a.mu.Unlock()
	past := a.past
	if status == runlog.StatusWaiting && !a.caughtUp && len(a.ended) > 0 { // it waits before steps that the run has passed
		past = slices.Concat(past, sorting.Keys(a.waits))
	}
	switch {
	case len(past) > 0:
		return fmt.Errorf("workflow: the code executes %d new steps at places that the run had passed: %q; test w.Version() to keep them from older runs",
			len(past), past[:min(len(past), shown)])
	case status == runlog.StatusWaiting && a.caughtUp && len(a.compensations) > 0:
		return fmt.Errorf("workflow: the stored compensation %q is no longer registered, so the run stalls if it fails", slices.Min(slices.Collect(maps.Keys(a.compensations))))
	}
	return nil
}
