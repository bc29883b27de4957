package observe

import (
	"sync"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Reporters lets the packages that extend a node add entries to its Why.
type Reporters struct {
	mu  sync.Mutex
	all []func() []member.Wait

	ofEntity func(typ, id string) []member.Wait
}

// LockLabel is what an entity is handling between the calls of another entity's transaction.
const LockLabel label = "the lock of a transaction"

type label string

func (l label) String() string { return string(l) }

// SetTransactions registers the function for [Reporters.Transactions]. It must not block.
func (r *Reporters) SetTransactions(report func(typ, id string) []member.Wait) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ofEntity = report
}

// Transactions returns the lock that holds up an entity, and what its own transactions wait for.
func (r *Reporters) Transactions(typ, id string) []member.Wait {
	r.mu.Lock()
	report := r.ofEntity
	r.mu.Unlock()
	if report == nil {
		return nil
	}
	return report(typ, id)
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
