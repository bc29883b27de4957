package observe

import (
	"sync"

	"github.com/troupe-go/troupe/internal/member"
)

// Reporters lets the packages that extend a node add entries to its Why.
type Reporters struct {
	mu  sync.Mutex
	all []func() []member.Wait
}

// Add registers a function for the rest of the node's life. It must not block.
func (r *Reporters) Add(report func() []member.Wait) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, report)
}

// Waits calls the functions in the order of their registration.
func (r *Reporters) Waits() (waits []member.Wait) {
	r.mu.Lock()
	all := r.all
	r.mu.Unlock()
	for _, report := range all {
		waits = append(waits, report()...)
	}
	return waits
}
