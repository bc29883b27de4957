package shard

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Slow is an entity that has been at one thing for long.
type Slow struct {
	ID, Shard string
	Message   string // the Go type of the message in hand, as "chat.Say"; empty if the entity is in its Start
	// Since is when it took the message out of its mailbox, together with up to 63
	// in front of it, or when it began to start.
	Since time.Time
}

const (
	// SlowAfter is from when on [Region.Why] tells of an entity that is at one thing.
	SlowAfter = time.Second
	// maxSlow is how many are listed.
	maxSlow = 100
)

// Slow implements [Region].
func (r *shell[M]) Slow(over time.Duration) (slowest []Slow, count int) {
	before := time.Now().Add(-over)
	for s := range r.allSlots() {
		found := s.slow(before)
		count += len(found)
		slowest = longest(append(slowest, found...), maxSlow)
	}
	return slowest, count
}

// slow finds the entities of a shard that have been at one thing since before a time.
func (s *slot[M]) slow(before time.Time) (found []Slow) {
	var entities []*entity[M]
	s.mu.Lock()
	if s.here != nil {
		entities = slices.Clone(s.here.entities) // so that messages do not wait for the search
	}
	s.mu.Unlock()
	for _, e := range entities {
		cell := e.cell.Load()
		if cell == nil {
			continue
		}
		if message, since, ok := cell.Busy(); ok && !since.After(before) {
			one := Slow{ID: e.id, Shard: s.shard, Since: since}
			if message != nil {
				one.Message = message.String()
			}
			found = append(found, one)
		}
	}
	return found
}

// longest are the n that began first, in that order.
func longest(all []Slow, n int) []Slow {
	slices.SortFunc(all, func(a, b Slow) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) })
	return all[:min(n, len(all))]
}

// describeSlow names the slowest entities of a shard; nothing if none is slow.
func (s *slot[M]) describeSlow(now time.Time) (text string) {
	const named = 3
	found := s.slow(now.Add(-SlowAfter))
	for _, e := range longest(found, named) {
		text += fmt.Sprintf("; %.80q has been at %s for %v", e.ID, cmp.Or(e.Message, "its Start"), now.Sub(e.Since).Round(time.Second))
	}
	if len(found) > named {
		text += fmt.Sprintf("; %d more are slow", len(found)-named)
	}
	return text
}
