package workflow

import (
	"errors"
	"fmt"
	"slices"
)

// This file decides the idempotency keys of the steps that a restart repeats. It changes nothing.

// A keyChoice has the arguments of [NewKeys].
type keyChoice struct {
	New []string `cbor:"1,keyasint,omitempty"`
}

// A keyedRestart is a restartRequest with a choice of keys.
type keyedRestart struct {
	Restart restartRequest `cbor:"1,keyasint"`
	Keys    *keyChoice     `cbor:"2,keyasint"`
}

// inDoubt returns the repeated steps that may have had their effect, and that a compensation may then have undone.
// Only the application knows what a compensation does. The value says whether the step gets a new key.
func (p restart) inDoubt() map[*step]bool {
	h, doubts := p.h, map[*step]bool{}
	mayBeCompensating := h.failure != nil && len(h.compensations) > 0 && (h.executions.claim != nil || h.executions.unclean)
	compensated := slices.ContainsFunc(sortedSteps(h), func(s *step) bool { return s.Compensating })
	if p.undoing || !compensated && !mayBeCompensating {
		return nil
	}
	undone := undoneInAdvance(h)
	for name, s := range h.steps {
		neverBegun := s.done() && s.end.Attempt == 0 && s.failures() == 0 && !errors.Is(s.err(), ErrInterrupted)
		switch {
		case s.Kind != KindStep, s.Compensating, neverBegun, outcomeKnown(s), !p.drops(s):
		case p.keys != nil:
			doubts[s] = slices.Contains(p.keys.New, name)
		default:
			doubts[s] = undone[s]
		}
	}
	return doubts
}

// doubts describes the steps in doubt, with a prefix before their names.
func (p restart) doubts(prefix string) []StepInfo {
	renewed := p.inDoubt()
	steps := stepsOf(p.h.steps, func(s *step) bool { _, is := renewed[s]; return is })
	for i, s := range steps {
		steps[i].Name, steps[i].Key = prefix+s.Name, keyName(renewed[p.h.steps[s.Name]])
	}
	return steps
}

func keyName(isNew bool) string {
	if isNew {
		return "new"
	}
	return "same"
}

// check returns an error unless the steps in doubt get the keys that were meant. k may be nil.
func (k *keyChoice) check(doubts []StepInfo) error {
	if k == nil {
		return nil
	}
	unmatched, keeps := slices.Clone(k.New), ""
	for _, s := range doubts {
		isNew := slices.Contains(k.New, s.Name)
		if s.Key != keyName(isNew) {
			return fmt.Errorf("%w: step %q belongs to a child, whose keys its parent cannot choose; restart that child first or, if it must repeat all its work, delete it", ErrCannotRestart, s.Name)
		} else if !isNew {
			keeps = s.Name
		}
		unmatched = slices.DeleteFunc(unmatched, func(name string) bool { return name == s.Name })
	}
	if len(unmatched) > 0 && keeps != "" { // perhaps a misspelling
		return fmt.Errorf("%w: the key of step %.300q is not in doubt, but that of %q is", ErrCannotRestart, unmatched[0], keeps)
	}
	return nil
}
