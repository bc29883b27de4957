package inbox

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// A Verdict says why a request was given up. The request's dead letter stores it, and its answer wraps
// the matching error.
type Verdict = note.Verdict

// The verdicts; see [note.Verdict].
const (
	Refused    = note.Refused
	Exhausted  = note.Exhausted
	Unresolved = note.Unresolved
)

var verdictErrors = map[Verdict]actor.Error{
	Refused:    "deliver: the request was refused",
	Exhausted:  "deliver: the request has used its attempts",
	Unresolved: "deliver: the request could not be handled",
}

// CauseOf returns the error with which a request has become a dead letter. It carries the verdict.
func CauseOf(dead *driver.Message) error {
	if dead.Error == ErrWithdrawn.Error() {
		return ErrWithdrawn
	}
	if mark, known := verdictErrors[note.Decode(dead).Note().Verdict]; known {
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
