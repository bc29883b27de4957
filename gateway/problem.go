package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// An Option changes a route.
type Option func(*route)

// OnError sets the status of a rejection that wraps err, instead of 422, and shows err's text to the client.
// The status is from 400 to 499, or 202 for [Start], [Signal], [SignalOrStart] and [Cancel].
//
// err must be an entity.Error constant, or have been given to wire.RegisterError. Any other error loses its
// identity when it is stored or sent, so adding the route panics.
func OnError(err error, status int) Option {
	return func(r *route) {
		if err == nil || status/100 != 4 && (status != http.StatusAccepted || r.result != nil) {
			r.refuse("OnError needs an error and a status from 400 to 499, or 202 for Start and Signal routes and for Cancel")
		}
		if !errors.Is(wire.DecodeError(wire.AppendError(nil, err)), err) {
			r.refuse(fmt.Sprintf("OnError could not recognize %q: make it an entity.Error constant, or pass it to wire.RegisterError first", err))
		}
		r.errors = append(r.errors, mapping{err, status, "rejected", err.Error()})
	}
}

// A problem is an RFC 9457 document, of the default type.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code" jsonschema:"The kind of problem, for programs."`
	Detail string `json:"detail"`

	Causes []string `json:"causes,omitempty" jsonschema:"The texts of the errors that a failed validation wraps."`
	Index  string   `json:"index,omitempty" jsonschema:"The unique index in which a value is already in use."`

	provisional bool  // the authorization function has failed without an explicit refusal
	declared    bool  // Detail is a constant of the program
	cause       error // that the client does not see; may be nil
}

func (p *problem) Error() string { return p.Detail }

// isRetryable reports whether a client may repeat the call, after a pause or with fresh credentials.
func (p *problem) isRetryable() bool {
	return p.Status >= http.StatusServiceUnavailable || p.Code == "too-many" || p.Code == "unauthenticated"
}

func invalid(format string, args ...any) *problem {
	return &problem{Status: http.StatusBadRequest, Code: "invalid", Detail: fmt.Sprintf(format, args...)}
}

// A mapping is the response to an error.
type mapping struct {
	err          error
	status       int
	code, detail string
}

func (m mapping) problem(err error) *problem {
	p := &problem{Status: m.status, Code: m.code, Detail: m.detail, declared: true}
	if errors.Is(m.err, entity.ErrDuplicate) {
		p.Index = index.NameIn(err)
	}
	if p.Index != "" && p.Code == "duplicate" { // clients compare the detail of any other rejection
		p.Detail += ": " + p.Index
	}
	return p
}

// clientErrors are Troupe's errors that a request can cause.
var clientErrors = []mapping{
	{entity.ErrKeyReused, http.StatusUnprocessableEntity, "key-reused", "the Idempotency-Key was used for a different request"},
	{entity.ErrDuplicate, http.StatusConflict, "duplicate", "a value that must be unique is already in use"},
	{entity.ErrNoCaller, http.StatusUnauthorized, "unauthenticated", "the credentials are missing or invalid"},
	{entity.ErrNotFound, http.StatusNotFound, "not-found", "nothing was created with this ID, or it was deleted"},
	{workflow.ErrNotFound, http.StatusNotFound, "not-found", "nothing was started with this ID, or it has expired"},
	{workflow.ErrOtherInput, http.StatusConflict, "conflict", "this ID was started with a different body"},
	{workflow.ErrFinished, http.StatusConflict, "finished", "it has already finished"},
	{workflow.ErrFull, http.StatusConflict, "full", "too many signals are waiting"},
	{shard.ErrLongID, http.StatusBadRequest, "invalid", "the ID is too long"},
	{store.ErrBadArgument, http.StatusBadRequest, "invalid", "the ID or the body cannot be stored; it may be too long"},
	{persist.ErrTooLarge, http.StatusRequestEntityTooLarge, "too-large", "the request, or what it would store, is too large"},
	{transport.ErrTooLarge, http.StatusRequestEntityTooLarge, "too-large", "the request is too large"},
}

// problemOf decides what a client learns of an error, and logs what it does not.
func (x *exchange) problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	outcome := entity.OutcomeOf(err)
	var known []mapping
	switch outcome {
	case entity.Rejected:
		known = slices.Concat(x.route.errors, clientErrors)
	case entity.NotHandled:
		known = clientErrors
	default: // the call may still take effect, whatever its error wraps
	}
	for _, m := range known {
		if errors.Is(err, m.err) {
			return m.problem(err)
		}
	}
	constant, declared := errors.AsType[entity.Error](err)
	switch {
	case entities.IsFault(err):
		return x.hide(err, http.StatusInternalServerError, "internal", "the server has logged the cause")
	case outcome == entity.NotHandled && errors.Is(err, entity.ErrOverloaded):
		return overloaded("the request had no effect; repeat it later")
	case outcome == entity.NotHandled:
		return x.hide(err, http.StatusServiceUnavailable, "not-handled", "the request had no effect; repeat it")
	case outcome != entity.Rejected && hasCalledInvalidID(err):
		return x.hide(err, http.StatusBadRequest, "invalid", "the request leads to an ID that is empty or too long")
	case outcome != entity.Rejected:
		return x.hide(err, http.StatusGatewayTimeout, "outcome-unknown", "the request may have taken effect; repeat it only if it had an Idempotency-Key, and with the same key")
	case declared:
		return &problem{Status: http.StatusUnprocessableEntity, Code: "rejected", Detail: string(constant)}
	}
	return x.hide(err, http.StatusUnprocessableEntity, "rejected", "the request was rejected; the server has logged the cause")
}

// hasCalledInvalidID reports whether a method has failed because of a nested call's ID, and nothing else is uncertain.
// A repeat would fail in the same way.
func hasCalledInvalidID(err error) bool {
	return errtree.IsAny(err, shard.ErrNoID, shard.ErrLongID) &&
		!errtree.IsAny(err, context.DeadlineExceeded, context.Canceled, store.ErrUnknown, deliver.ErrPending, deliver.ErrDeadLetter)
}

// hide logs an error, unless the client has gone, and returns a problem without its text.
func (x *exchange) hide(err error, status int, code, detail string) *problem {
	if x.r.Context().Err() == nil && x.route != nil {
		x.api.warnings().WarnContext(x.traced(), "gateway request failed", code+" "+x.route.pattern,
			slog.Int("status", status), slog.String("id", printable.ID(x.id)), slog.Any("error", err))
	}
	return &problem{Status: status, Code: code, Detail: detail, cause: err}
}

// denial is the response to an error of the authorization function.
func (x *exchange) denial(err error) *problem {
	large, isLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case isLarge:
		return &problem{Status: http.StatusRequestEntityTooLarge, Code: "too-large", Detail: fmt.Sprintf("the body exceeds %d bytes", large.Limit)}
	case errors.Is(err, ErrUnauthenticated):
		return &problem{Status: http.StatusUnauthorized, Code: "unauthenticated", Detail: "the credentials are missing or invalid", cause: declaredPart(err)}
	case errors.Is(err, entity.ErrTemporary):
		return x.hide(err, http.StatusServiceUnavailable, "not-handled", "the request had no effect; repeat it")
	}
	p := x.hide(err, http.StatusForbidden, "forbidden", "the request is not allowed")
	p.provisional = !isExplicitRefusal(err)
	return p
}

// declaredPart returns the constant that an error wraps, or nil. The rest of an authentication error
// may quote a token or the expected signature, and is neither logged nor shown.
func declaredPart(err error) error {
	if constant, declared := errors.AsType[entity.Error](err); declared {
		return constant
	}
	return nil
}

// isExplicitRefusal is false for the runtime's own constants that report an outage.
func isExplicitRefusal(err error) bool {
	_, declared := errors.AsType[entity.Error](err)
	return errors.Is(err, ErrForbidden) || declared && entity.OutcomeOf(err) == entity.Rejected
}

// report counts a problem and encodes it.
func (x *exchange) report(p *problem) []byte {
	x.api.refused.Add(p.Code)
	p.Title = cmp.Or(http.StatusText(p.Status), "Rejected")
	data, _ := json.Marshal(p) // strings and a number
	return data
}

func (x *exchange) fail(err error) {
	p, h := x.problemOf(err), x.w.Header()
	measure(x, p)
	if p.Status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	} else if p.Status == http.StatusUnauthorized && h.Get("WWW-Authenticate") == "" {
		h.Set("WWW-Authenticate", "Bearer")
	}
	x.write(p.Status, problemType, append(x.report(p), '\n'))
}
