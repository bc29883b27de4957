package shard

import (
	troupe "github.com/troupe-go/troupe"
)

// An Event is something that happened to an entity or a shard, as this node sees
// it. Events of one entity are told on the entity itself, in order with what it
// does: its start is told before its first message, its end after its last
// cleanup. Homes are told in the order in which the node learned of them, and a denied tenure
// by whoever met the store's refusal.
type Event struct {
	Kind  EventKind
	Type  string
	Shard string
	ID    string       // of the entity; empty for homes
	Node  troupe.ID    // where the entity or the shard lives; who waits, of what is overdue
	Wait  *troupe.Wait // what is overdue; nil otherwise
}

// EventKind says what happened.
type EventKind uint8

// The kinds of event.
const (
	EntityStarted EventKind = iota + 1 // an incarnation has started here
	EntityStopped                      // it has ended, or is about to be restarted
	HomeLearned                        // the shard lives on Node
	TenureDenied                       // the store knows a newer owner of the shard, which is stopped here, on Node
	Overdue                            // the shard, or the type if none is named, has waited for longer than it may: see [Trouble]
)
