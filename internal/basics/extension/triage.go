package extension

// A Triage selects the queued messages that a curtailed cell still handles.
// Its methods run on the actor with the cell locked, and their results may change over time.
type Triage[M any] interface {
	// Needed reports whether m must be handled, and therefore all messages before it too.
	Needed(m M) bool
	// Final reports whether m is the last message given to actor.Cell.DrainWith.
	Final(m M) bool
}
