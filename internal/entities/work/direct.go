package work

import "time"

// A direct call is a workflow's call that is made in a transaction of the run's entity, and not as a stored request.
// See "Consecutive calls share a commit" in docs/design/workflows.md.

// DirectWindow is how long a transaction may begin direct calls. It bounds the wait of a callee whose run's node has failed.
const DirectWindow = 100 * time.Millisecond

// The limits of a method that is called directly.
const (
	// MaxDirectTime keeps a method from holding the locks of the earlier callees for long.
	MaxDirectTime = 20 * time.Millisecond
	// MaxDirectBytes limits an argument, and a result together with its write. The calls of one transaction then
	// stay below its size limit, and no large state travels to the run's node.
	MaxDirectBytes = 64 << 10
)

// A Fitness says whether one run of a method has kept the rules of a direct call. Its values are stored.
type Fitness uint8

// The values of Fitness.
const (
	Doubtful Fitness = iota // it was slow or large, or has failed temporarily
	Fit
	Unfit // it has done something that needs a request, such as a call to another entity
)

// A DirectOutcome says what has become of an attempt to make a direct call.
type DirectOutcome uint8

// The outcomes. Only with Answered has the call had an effect.
const (
	Answered  DirectOutcome = iota + 1
	Postponed               // it must be the first call of the next transaction
	Declined                // it must be a request; its method has not run, or is slow and may answer that request
	Undone                  // it must be a request, although its method may have run
)

// A DirectResult is the result of such an attempt.
type DirectResult struct {
	Outcome DirectOutcome
	Fitness Fitness // with Answered or Undone
	Data    []byte
	Error   []byte // the method's rejection, in the form of wire.AppendError
}
