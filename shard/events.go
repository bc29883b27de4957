package shard

import (
	troupe "github.com/troupe-go/troupe"
)

// An Event reports a change to an entity or shard on this node. An entity's events are delivered on
// that entity: its start before its first message, its stop after its last cleanup. Homes are
// reported in the order learned, and Fenced on the goroutine whose write was refused.
type Event struct {
	Kind  EventKind
	Type  string
	Shard string
	ID    string       // of the entity; empty for homes
	Node  troupe.ID    // the host, or for Overdue the waiting node
	Wait  *troupe.Wait // what is overdue; nil otherwise
}

// EventKind says what happened.
type EventKind uint8

// The kinds of event.
const (
	EntityStarted EventKind = iota + 1 // an incarnation has started here
	EntityStopped                      // it has ended, or is about to be restarted
	HomeLearned                        // the shard lives on Node; repeated when this node hosts it again
	Fenced                             // the store knows a newer owner, so the shard stops on Node
	Overdue                            // a wait of the shard, or of the type, is overdue; see [OverdueWait]
)
