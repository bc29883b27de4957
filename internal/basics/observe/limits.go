package observe

import (
	"slices"
	"sync"
)

// LimitStats describes one limit on one node.
type LimitStats struct {
	Name, Numbers string
	Held, Waiting int // attempts of this node
}

// Limits lists the limits that have joined a node.
type Limits struct {
	mu      sync.Mutex
	sources []func() LimitStats
}

// Add registers a limit. source must not block.
func (l *Limits) Add(source func() LimitStats) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sources = append(l.sources, source)
}

// Read returns the limits in the order in which they have joined.
func (l *Limits) Read() (all []LimitStats) {
	l.mu.Lock()
	sources := slices.Clone(l.sources)
	l.mu.Unlock()
	for _, source := range sources {
		all = append(all, source())
	}
	return all
}
