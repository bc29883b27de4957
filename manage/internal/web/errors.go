package web

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// A statusError is an error that chooses the status of its response. It does so also when it is
// wrapped.
type statusError struct {
	status int
	text   string
	// hint tells people what to send instead. It becomes a header, because tools compare the
	// texts of these answers, and some refuse fields that they do not know.
	hint string
}

func (e statusError) Error() string { return e.text }

// WithStatus returns an error whose response has that status.
func WithStatus(status int, format string, args ...any) error {
	return statusError{status: status, text: fmt.Sprintf(format, args...)}
}

// WithHint is [WithStatus] with a hint that tells people what to send instead.
func WithHint(status int, text, hint string) error { return statusError{status, text, hint} }

// BadRequest returns an error whose response has the status 400. It wraps store.ErrBadArgument
// without adding to the text, so that one check covers both the handler's refusals and those of the
// store.
func BadRequest(format string, args ...any) error {
	return fmt.Errorf("%w%.0w", fmt.Errorf(format, args...), store.ErrBadArgument)
}

// NotSupported refuses the operation of a form. Tools compare its text, so the valid operations are
// only in the hint.
func NotSupported(operations string) error {
	return statusError{http.StatusBadRequest, "Operation not supported", "send a form with operation=" + operations}
}

// errorStatuses maps the errors of other packages to statuses. The first entry that matches wins.
var errorStatuses = []struct {
	status int
	causes []error
}{
	{http.StatusNotFound, []error{
		workflow.ErrNotFound, console.ErrNoTask, engine.ErrNoJournal, index.ErrUnknown, shard.ErrNoShard,
		deliver.ErrNoDeadLetter, deliver.ErrNoInbox, deliver.ErrNoReminder, inbox.ErrNotFailing,
		projection.ErrNotFound, projection.ErrUnsupported,
	}},
	{http.StatusConflict, []error{
		workflow.ErrFinished, workflow.ErrNotStalled, workflow.ErrNotDiverged, workflow.ErrCannotRestart, workflow.ErrFull, runentity.ErrNoRetry,
		entity.ErrKeyReused, index.ErrDeclared, projection.ErrNoRebuild, shard.ErrUnfit, shard.ErrUnsettled, shard.ErrComputed, troupe.ErrNotServed,
	}},
	{http.StatusBadRequest, []error{store.ErrBadArgument}},
}

// statusOf returns the status for an error. An error that it does not know gives 503, because most
// of those come from a store or a member that does not answer, and the client may try again.
func statusOf(err error) int {
	if chosen, ok := errors.AsType[statusError](err); ok {
		return chosen.status
	}
	for _, s := range errorStatuses {
		if errtree.IsAny(err, s.causes...) {
			return s.status
		}
	}
	return http.StatusServiceUnavailable
}

// WriteError answers with the status, the text and any hint of an error.
func WriteError(w http.ResponseWriter, err error) {
	if chosen, _ := errors.AsType[statusError](err); chosen.hint != "" {
		w.Header().Set("Troupe-Hint", chosen.hint)
	}
	WriteMessage(w, statusOf(err), err.Error())
}

// NoteUncertain adds a warning to the error of a change whose outcome is unknown. An operator would
// otherwise take the 503 to mean that nothing has happened.
func NoteUncertain(err error) error {
	if entity.OutcomeOf(err) == entity.Unknown && statusOf(err) == http.StatusServiceUnavailable {
		return WithStatus(http.StatusServiceUnavailable, "The request may still take effect: %v", err)
	}
	return err
}
