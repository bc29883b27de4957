package limit

import "cmp"

// This file defines the order of the queue.

// maxSkips is how often a ticket is overtaken within its key, because its client has no room, before it is owed
// that client's next room. Otherwise one key could keep all slots of a client while another keeps those of the rest.
const maxSkips = 8

// A keyRank is what orders the keys that are below their limit.
type keyRank struct {
	owed          uint64 // when one of its tickets has missed its turn for lack of a slot, or 0
	held          int
	turn, arrival uint64 // the lowest has waited longest for a grant
}

// A keyOrder says how keys are compared.
type keyOrder int

const (
	// fewestFirst shares permits evenly, however long each key keeps them.
	fewestFirst keyOrder = iota
	// inTurn shares grants evenly. Under a rate, fewestFirst would give them all to the shortest attempts.
	inTurn
	keyOrders
)

// orderOf returns the order for the next grant. held counts the permits, and room the attempts that the
// clients with waiting work could begin.
func orderOf(s Settings, held, room int) keyOrder {
	last := held+1 == s.Total || room == 1
	if s.Interval > 0 && !last {
		return inTurn
	}
	return fewestFirst
}

func (o keyOrder) compareKeys(a, b keyRank) int {
	switch {
	case a.owed != b.owed:
		return firstIf(b.owed == 0 || a.owed != 0 && a.owed < b.owed)
	case o == fewestFirst && a.held != b.held:
		return cmp.Compare(a.held, b.held)
	}
	return cmp.Or(cmp.Compare(a.turn, b.turn), cmp.Compare(a.arrival, b.arrival))
}

// compareTickets orders the tickets of one key. At each priority, first attempts and retries take turns.
func compareTickets(a, b *Ticket, retryNext bool) int {
	switch {
	case a.Priority != b.Priority:
		return cmp.Compare(b.Priority, a.Priority)
	case a.Returned != b.Returned:
		return firstIf(a.Returned)
	case a.Retry != b.Retry:
		return firstIf(a.Retry == retryNext)
	}
	return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Group, b.Group), cmp.Compare(a.ID, b.ID))
}

func firstIf(first bool) int {
	if first {
		return -1
	}
	return 1
}
