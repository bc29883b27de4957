package observe

import "time"

// A Simulation connects troupetest.Explore with package entity, which it does not import.
type Simulation struct {
	// Started gets each of the application's entities, and what it would lose by a restart. p is nil if it is never passivated.
	Started  func(entity string, volatile []string, p Passivator)
	TimerSet func(entity, timer string, d time.Duration)

	// Crashed precedes each outside effect. It may crash the node, and reports whether the effect must be left out.
	Crashed func() bool
	// LosesReply follows an attempt that has succeeded and could be given up. It reports whether that fails instead.
	LosesReply func(key, name string) bool

	// Package entity sets these when a type joins.
	Rejected   func(error) bool
	InProgress func(typ string, due int64) bool // a reminder marks a task, or a run that is running, retrying or stalled
}

// A Passivator is an *actor.Cell.
type Passivator interface{ Passivate() bool }
