package engine

// The states, events and errors of Troupe's own entity types can have these optional properties.

// An Unrecorded error is not stored under its command's idempotency key, so a repeat runs again.
type Unrecorded struct{ Err error }

func (e Unrecorded) Error() string { return e.Err.Error() }

func (e Unrecorded) Unwrap() error { return e.Err }

// A KeyScoper is a state that chooses a prefix for the idempotency keys of its entity's commands.
type KeyScoper interface {
	// KeyScope returns the prefix. seq is the entity's sequence number.
	KeyScope(seq int64) string
}

// A Creator is a state whose entity is usually new when it gets certain methods. It is then not loaded
// first: the commit checks that, and otherwise the method runs again on the stored state.
type Creator interface {
	CreatedBy(method string) bool
}

// A Pending state has a view whose watchers, after its first result, wait only for its last.
type Pending interface {
	// PendingView returns that view's name, or "" if its result is final.
	PendingView() string
}

// An ExactEvent is emitted only as a value that equals its decoded form and shares no bytes with its sender.
// It is applied as it is.
type ExactEvent interface{ EqualsDecodedForm() }

// A Deleter is an event-sourced state with a method that also ends what the entity has begun elsewhere. An erasure runs
// that method, if need be on the events that are still readable, and deletes the entity even if it fails.
type Deleter interface {
	DeletedBy() (method string)
	// BeginSalvage prepares an empty state for the readable events, which may lack the first one.
	BeginSalvage()
}
