package engine

import (
	"context"

	"github.com/troupe-go/troupe/internal/entities/statecheck"
)

// This file compares an idle entity's state in memory with the stored one, for tests. Both functions name a
// field that differs. They return "" if none does, or if the stored state is not known.

// DriftFromSaved compares a state with the last that was saved. It finds nothing in an event-sourced entity.
func DriftFromSaved(e *Entity) (field string) {
	m := e.gate.model
	if m.Apply != nil || !isSettled(e) {
		return ""
	}
	data, err := m.encodeState(e.image.state)
	if err != nil || string(data) == e.image.saved {
		return ""
	}
	saved := m.State.New()
	if _, err := m.state.Decode([]byte(e.image.saved), saved); err != nil {
		return ""
	}
	return statecheck.Difference(m.State, m.state, e.image.state, saved)
}

// DriftFromLoaded compares a state with the one that the next incarnation would load.
func DriftFromLoaded(ctx context.Context, e *Entity) (field string) {
	g := &e.gate
	if g.model.Apply == nil {
		return DriftFromSaved(e)
	}
	stored, seq, err := g.Peek(ctx, g.actor.Name())
	sameEvents := err == nil && seq == e.image.seq
	if !sameEvents || !isSettled(e) {
		return ""
	}
	if stored == nil { // it has no events, or was deleted
		stored = g.model.State.New()
	}
	return statecheck.Difference(g.model.State, g.model.state, e.image.state, stored)
}

// isSettled reports whether the image has neither an open change nor one that has failed to commit.
func isSettled(e *Entity) bool { return e.gate.phase == loaded && e.gate.usable() == nil }
