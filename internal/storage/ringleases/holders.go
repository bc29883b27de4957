// Package ringleases tells the other parts of a node which nodes hold the leases of its rings.
//
// A ring takes over the shards of a silent node when its lease expires, which can be long before the
// failure detector marks it as unreachable.
package ringleases

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Holders has the lease holders that a node last read, for each of its types with ring placement.
type Holders struct {
	mu       sync.Mutex
	byType   map[string][]string // member.ID.String of each holder
	lastLoss time.Time
}

type componentKey struct{}

// Of returns the Holders of a node.
func Of(node interface{ Component(any, func() any) any }) *Holders {
	create := func() any { return &Holders{byType: map[string][]string{}} }
	return node.Component(componentKey{}, create).(*Holders)
}

// Record replaces the holders of a type. It keeps the slice.
func (h *Holders) Record(now time.Time, typ string, holders []string) {
	sorting.Ascending(holders)
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.ContainsFunc(h.byType[typ], func(old string) bool { return !contains(holders, old) }) {
		h.lastLoss = now
	}
	h.byType[typ] = holders
}

// IsRing reports whether holders were recorded for a type.
func (h *Holders) IsRing(typ string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.byType[typ]
	return ok
}

// Lacks reports whether a node is known to have no lease of a type.
func (h *Holders) Lacks(typ string, node member.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	holders, ok := h.byType[typ]
	return ok && !contains(holders, node.String())
}

// LastLoss returns when a holder was last seen to have lost its lease, or the zero time.
func (h *Holders) LastLoss() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lastLoss
}

func contains(sorted []string, holder string) bool {
	_, ok := slices.BinarySearch(sorted, holder)
	return ok
}
