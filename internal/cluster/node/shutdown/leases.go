package shutdown

import "sync"

// Leases are the leases that a stopping node still renews, because actors that work under them have
// not stopped yet. Another node takes over when such a lease expires, so the lease must outlast the
// wait for those actors.
type Leases struct {
	mu        sync.Mutex
	stops     []func() // each stops the renewal of one lease
	abandoned bool
}

type leasesKey struct{}

// LeasesOf returns the leases of a node.
func LeasesOf(node interface {
	Component(key any, create func() any) any
},
) *Leases {
	return node.Component(leasesKey{}, func() any { return new(Leases) }).(*Leases)
}

// Keep postpones the call of stopRenewing until [Leases.Abandon]. After that, it calls it at once.
func (l *Leases) Keep(stopRenewing func()) {
	l.mu.Lock()
	abandoned := l.abandoned
	if !abandoned {
		l.stops = append(l.stops, stopRenewing)
	}
	l.mu.Unlock()
	if abandoned {
		stopRenewing()
	}
}

// Abandon stops renewing all leases, which then expire, and waits for their requests to end. It
// stops them concurrently, so that a request that hangs keeps no other lease alive.
func (l *Leases) Abandon() {
	l.mu.Lock()
	stops := l.stops
	l.stops, l.abandoned = nil, true
	l.mu.Unlock()
	var all sync.WaitGroup
	for _, stop := range stops {
		all.Go(stop)
	}
	all.Wait()
}
