package entity

import "github.com/troupe-go/troupe/entity/internal/callerr"

// An Outcome says what an error means for the call or send that returned it.
type Outcome uint8

// The outcomes.
const (
	// Unknown means that the call may have taken effect, or still may, or that its method failed
	// temporarily. Repeat it with the same key.
	Unknown Outcome = iota
	// NotHandled means that the method has not run and will not run. Repeating the call is safe.
	NotHandled
	// Rejected means that the method returned the error, or that the key belongs to another call.
	// A durable entity is unchanged, and a repeat with the same key gets the same error.
	Rejected
	// Succeeded means that there is no error.
	Succeeded
)

// String describes the outcome.
func (o Outcome) String() string { return callerr.Outcome(o).String() }

// OutcomeOf classifies the error of an [Op] or of one of its send methods, also if it is wrapped.
// The error of a workflow's run that has ended is [Rejected], even if the run has failed with a timeout.
//
// Use it to tell a caller's mistake from an outage. errors.As with an [Error] cannot, because
// Troupe's own errors have that type too.
func OutcomeOf(err error) Outcome { return Outcome(callerr.OutcomeOf(err)) }
