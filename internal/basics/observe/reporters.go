package observe

import "github.com/troupe-go/troupe/internal/basics/member"

// Reporters lets the packages that extend a node add entries to its Why. Their functions must not block.
type Reporters struct {
	Registry[func() []member.Wait]
	ofEntity Registry[func(typ, id string) []member.Wait]
}

// LockLabel is what an entity is handling between the calls of another entity's transaction.
const LockLabel label = "the lock of a transaction"

type label string

func (l label) String() string { return string(l) }

// IsFenced keeps a paused node from interrupting an entity that only holds a transaction's lock.
func (label) IsFenced() bool { return true }

// AddOfEntity registers a function for [Reporters.OfEntity]. It must not block.
func (r *Reporters) AddOfEntity(report func(typ, id string) []member.Wait) {
	r.ofEntity.Add(report)
}

// OfEntity returns the lock or the overload that holds up an entity, and what its own transactions wait for.
func (r *Reporters) OfEntity(typ, id string) (waits []member.Wait) {
	for _, report := range r.ofEntity.Sources() {
		waits = append(waits, report(typ, id)...)
	}
	return waits
}

// Waits calls the functions in the order of their registration.
func (r *Reporters) Waits() (waits []member.Wait) {
	for _, report := range r.Sources() {
		waits = append(waits, report()...)
	}
	return waits
}

// WaitOverload is the kind of the entries about a queue that has more work than fits.
const WaitOverload member.WaitKind = "overload"
