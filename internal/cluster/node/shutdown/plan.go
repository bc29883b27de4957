// Package shutdown holds the phases of a node's shutdown, their timeouts, hooks and progress.
package shutdown

import (
	"fmt"
	"time"
)

// A Plan lists the shutdown phases in order, with their timeouts. The first two share unused
// time, and pass the rest on to later phases of less than a second.
type Plan struct {
	Handoff    time.Duration // components give away what they have here
	Forward    time.Duration // then they forward what they still hold; a part of removed
	Removed    time.Duration // from the start until the others have let this node go
	Components time.Duration // components stop what they still have
	Actors     time.Duration // actors end after the message in hand
	Store      time.Duration // the store learns that this node has gone
	Links      time.Duration // what is queued is written, and links close
}

// PlanFor divides a budget among the phases.
func PlanFor(total time.Duration) Plan {
	part := total / 28
	return Plan{Handoff: 17 * part, Forward: 2 * part, Removed: 21 * part, Components: part, Actors: 3 * part, Store: part, Links: 2 * part}
}

// The names of the phases, as the log and /why tell them.
const (
	PhaseHandoff    = "hand over"
	PhaseRemoved    = "be removed"
	PhaseComponents = "stop components"
	PhaseActors     = "stop actors"
	PhaseStore      = "leave the store"
	PhaseLinks      = "close links"
)

// String tells the plan in one line.
func (p Plan) String() string {
	return fmt.Sprintf("%s within %v, %s until %v, %s within %v, %s within %v, %s within %v, %s within %v: %v in all",
		PhaseHandoff, p.Handoff, PhaseRemoved, p.Removed, PhaseComponents, p.Components, PhaseActors, p.Actors,
		PhaseStore, p.Store, PhaseLinks, p.Links, p.Removed+p.Components+p.Actors+p.Store+p.Links)
}
