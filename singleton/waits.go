package singleton

import (
	"sync"

	troupe "github.com/troupe-go/troupe"
)

// A registry lists the singletons that a node has joined.
type registry struct {
	mu     sync.Mutex
	joined []*control // only appended to
}

type registryKey struct{}

func registryOf(n *troupe.Node) *registry {
	return n.Component(registryKey{}, func() any { return new(registry) }).(*registry)
}

func (r *registry) add(c *control) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = append(r.joined, c)
}

// Waits returns the results of [Singleton.Why] for all singletons that n has joined.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	r := registryOf(n)
	r.mu.Lock()
	joined := r.joined
	r.mu.Unlock()
	for _, c := range joined {
		waits = append(waits, c.why()...)
	}
	return waits
}
