package singleton

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
)

// A registry lists the singletons that a node has joined.
type registry = observe.Registry[*control]

type registryKey struct{}

func registryOf(n *troupe.Node) *registry {
	return n.Component(registryKey{}, func() any { return new(registry) }).(*registry)
}

// Waits returns the results of [Singleton.Why] for all singletons that n has joined.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	for _, c := range registryOf(n).Sources() {
		waits = append(waits, c.why()...)
	}
	return waits
}
