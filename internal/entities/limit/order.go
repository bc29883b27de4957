package limit

import (
	"cmp"
	"time"
)

// This file defines the order of the queue.

// maxSkips is how often a ticket is overtaken within its key, because its client has no room, before it is owed
// that client's next room. Otherwise one key could keep all slots of a client while another keeps those of the rest.
const maxSkips = 8

// A keyRank is what orders the keys that are below their limit.
type keyRank struct {
	owed          uint64 // when one of its tickets has missed its turn for lack of a slot, or 0
	held          int
	rested        int64  // on the usageClock: when the others have had as much time as it has recently used
	turn, arrival uint64 // the lowest has waited longest for a grant
}

// maxCharge is the most that one attempt counts for, so that one that hangs does not keep its key out for long.
const maxCharge = 10 * time.Minute

// A usageClock is the time that all ended attempts have used, in milliseconds. Each attempt advances it, so it
// reaches the rank of every waiting key. No key is put before its present, so none can save up time.
type usageClock int64

// charge counts an attempt of one among some competing keys, and returns that key's new keyRank.rested.
func (c *usageClock) charge(rested int64, took time.Duration, keys int) int64 {
	used := max(min(took, maxCharge).Milliseconds(), 1)
	rested = max(rested, int64(*c)) + used*int64(keys)
	*c += usageClock(used)
	return max(rested, int64(*c))
}

// forgive returns the keyRank.rested of a key that is granted a permit. Time that no other key has wanted
// does not count, and neither does a lead beyond maxCharge.
func (c *usageClock) forgive(rested int64, contested bool, keys int) int64 {
	if !contested {
		return int64(*c)
	}
	return min(max(rested, int64(*c)), int64(*c)+maxCharge.Milliseconds()*int64(keys))
}

// A keyOrder says how keys are compared.
type keyOrder int

const (
	// fewestFirst shares permits evenly, however long each key keeps them. Keys that hold equally many share the time.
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
	case o == fewestFirst && a.rested != b.rested:
		return cmp.Compare(a.rested, b.rested)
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
