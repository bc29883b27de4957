package client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The outcomes of a call that the service has neither answered nor refused.
var (
	// ErrOutcomeUnknown means that the call may have taken effect, or still may. To find out, repeat it
	// with [Key] and the key in its [Error]. Check for it before any other error.
	ErrOutcomeUnknown = errors.New("client: the outcome is unknown")
	// ErrNotHandled means that the service was unavailable until the context ended, and that the call had no effect.
	ErrNotHandled = errors.New("client: the call was not handled")
)

// Refusals. Each that has a counterpart in the runtime has its text, and [Error.Is] recognizes both.
var (
	// ErrRejected means that the method, the view or Validate has returned an error.
	ErrRejected = errors.New("client: the call was rejected")
	// ErrInvalid means that the request is malformed or too large.
	ErrInvalid = errors.New("client: the request is invalid")
	// ErrUnauthenticated is gateway.ErrUnauthenticated.
	ErrUnauthenticated = errors.New("gateway: missing or invalid credentials")
	// ErrForbidden means that the caller may not make the call.
	ErrForbidden = errors.New("client: the call is not allowed")
	// ErrKeyReused is entity.ErrKeyReused: the key belongs to a different call.
	ErrKeyReused = errors.New("persist: idempotency key reused with a different command")
	// ErrNotFound is workflow.ErrNotFound or entity.ErrNotFound: the run or entity was not created, or no longer exists.
	ErrNotFound = errors.New("workflow: no such run")
	// ErrOtherInput is workflow.ErrOtherInput.
	ErrOtherInput = errors.New("workflow: the run was started with another input")
	// ErrFinished is workflow.ErrFinished.
	ErrFinished = errors.New("workflow: the run has finished")
	// ErrFull is workflow.ErrFull: too many signals are waiting.
	ErrFull = errors.New("workflow: the run is full")
	// ErrDuplicate is entity.ErrDuplicate: another entity has a key of a unique index.
	ErrDuplicate = errors.New("entity: duplicate key")
	// ErrGap is entity.ErrGap: a full stream has dropped the chunks after the cursor; see [Oldest].
	ErrGap = errors.New("client: the next chunks are no longer stored")
)

// The ends of a run without a result.
var (
	// ErrRunFailed means that the workflow's function has returned an error.
	ErrRunFailed = errors.New("client: the run has failed")
	// ErrCancelled is workflow.ErrCancelled.
	ErrCancelled = errors.New("workflow: cancelled")
	// ErrDeadline is workflow.ErrDeadline.
	ErrDeadline = errors.New("workflow: the run's deadline has passed")
	// ErrTerminated is workflow.ErrTerminated.
	ErrTerminated = errors.New("workflow: terminated")
)

var errorsByCode = map[string]error{
	"rejected": ErrRejected, "invalid": ErrInvalid, "too-large": ErrInvalid, "key-reused": ErrKeyReused, "duplicate": ErrDuplicate,
	"not-found": ErrNotFound, "conflict": ErrOtherInput, "finished": ErrFinished, "full": ErrFull, "gap": ErrGap,
	"run-failed": ErrRunFailed, "run-cancelled": ErrCancelled, "run-timed-out": ErrDeadline, "run-terminated": ErrTerminated,
}

// errorsByStatus also cover the responses of a proxy or middleware.
var errorsByStatus = map[int]error{
	http.StatusUnauthorized: ErrUnauthenticated, http.StatusForbidden: ErrForbidden,
	http.StatusBadRequest: ErrInvalid, http.StatusRequestEntityTooLarge: ErrInvalid, http.StatusUnsupportedMediaType: ErrInvalid,
}

// An Error describes a failed call by its last attempt.
type Error struct {
	Method, Path string
	Key          string // the idempotency key of a write
	Status       int    // of the response, or 0 without one
	Code, Detail string // of the gateway's problem document, if the response is one
	Err          error  // of the network, the context or the encoding, if any

	causes  []string // the texts of the errors that a failed validation wraps
	outcome error    // ErrOutcomeUnknown, ErrNotHandled or nil
}

func (w *call) errorOf(f failure) *Error {
	e := &Error{Method: w.method, Path: w.path, Key: w.key, Status: f.status, Code: f.code, Detail: f.detail, Err: f.err, causes: f.causes}
	switch {
	case !w.unsettled.IsZero() && f.effect != settled:
		e.outcome = ErrOutcomeUnknown
	case f.temporary:
		e.outcome = ErrNotHandled
	}
	return e
}

func (e *Error) Error() string {
	parts := []string{e.Method + " " + e.Path}
	if e.outcome != nil {
		parts = append(parts, strings.TrimPrefix(e.outcome.Error(), "client: "))
	}
	if e.Status != 0 {
		parts = append(parts, fmt.Sprint(e.Status, " ", cmp.Or(e.Detail, http.StatusText(e.Status))))
	}
	if e.Err != nil {
		parts = append(parts, e.Err.Error())
	}
	return strings.Join(parts, ": ")
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Is compares errors by their text, because nothing else of them crosses HTTP. It recognizes this
// package's errors, their counterparts in the runtime, and any error whose text is that of the
// application's rejection or failed run, or of an error that Validate has wrapped.
func (e *Error) Is(target error) bool {
	text, known := target.Error(), cmp.Or(errorsByCode[e.Code], errorsByStatus[e.Status])
	switch {
	case e.outcome != nil && text == e.outcome.Error(), known != nil && text == known.Error():
		return true
	case e.Code == "not-found":
		return text == "entity: not found" // the gateway has one code for entities and runs
	case e.Code == "rejected" || e.Code == "run-failed":
		return text == e.Detail || slices.Contains(e.causes, text)
	}
	return false
}
