package inbox

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
)

// A Verdict says why a request was given up, so that its sender can tell a decision from an accident.
// The request's dead letter stores the number, and its answer wraps the matching error.
type Verdict int

// The verdicts. Release 0.6.0 stores none.
const (
	Refused    Verdict = iota + 1 // an operator has set it aside, or it can never be delivered
	Exhausted                     // an outage has used up the Attempts that its type has chosen
	Unresolved                    // a bug, a crash or a very long outage has stopped it, so it may succeed later
)

var verdictErrors = map[Verdict]actor.Error{
	Refused:    "deliver: the request was refused",
	Exhausted:  "deliver: the request has used its attempts",
	Unresolved: "deliver: the request could not be handled",
}

// verdictOn returns the verdict on a message whose last attempt has failed.
func (q *Queue) verdictOn(d *Delivery) Verdict {
	_, invalidID := q.host.Locate(d.Entity)
	switch {
	case d.final || invalidID != nil:
		return Refused
	case d.Outage && q.limits.outage == 0:
		return Exhausted
	}
	return Unresolved
}

// CauseOf returns the error with which a request has become a dead letter. It carries the verdict.
func CauseOf(dead *store.Message) error {
	if dead.Error == ErrWithdrawn.Error() {
		return ErrWithdrawn
	}
	if mark, known := verdictErrors[noteOf(dead).verdict]; known {
		return fmt.Errorf("%s%.0w", LastError(dead), mark)
	}
	return errors.New(LastError(dead))
}

// VerdictOf returns the verdict in the error that answers a request, or 0 if the request was not given up.
func VerdictOf(err error) Verdict {
	if !errors.Is(err, ErrDeadLetter) {
		return 0
	}
	for v := Refused; v <= Unresolved; v++ {
		if errors.Is(err, verdictErrors[v]) {
			return v
		}
	}
	// A release without verdicts has stored the dead letter, and only the text shows a panic or a crash.
	has := func(text string) bool { return strings.Contains(err.Error(), text) }
	if slices.ContainsFunc([]string{" panic: ", " panicked: ", " the process crashed "}, has) {
		return Unresolved
	}
	return Refused
}
